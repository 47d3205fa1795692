package ledger

// removeAttributeFiles removes the files ._NAME that macOS leaves in a copy of a store's directory. Badger would take them for its logs.
func removeAttributeFiles(dir string) error {
	return removeMatching(dir, "._*")
}
