package diskwatch

import (
	"io/fs"
	"os"
)

// OpenFile is os.OpenFile, unless Check refuses the path.
func OpenFile(path string, flag int, mode fs.FileMode) (*os.File, error) {
	if err := Check(path); err != nil {
		return nil, err
	}
	return os.OpenFile(path, flag, mode)
}

// WriteFile is os.WriteFile, unless Check refuses the path.
func WriteFile(path string, content []byte, mode fs.FileMode) error {
	if err := Check(path); err != nil {
		return err
	}
	return os.WriteFile(path, content, mode)
}

// CreateTemp is os.CreateTemp, unless Check refuses the path.
func CreateTemp(dir, pattern string) (*os.File, error) {
	if err := Check(dir); err != nil {
		return nil, err
	}
	return os.CreateTemp(dir, pattern)
}

// MkdirTemp is os.MkdirTemp, unless Check refuses the path.
func MkdirTemp(dir, pattern string) (string, error) {
	if err := Check(dir); err != nil {
		return "", err
	}
	return os.MkdirTemp(dir, pattern)
}

// Remove is os.Remove, unless Check refuses the path.
func Remove(path string) error {
	if err := Check(path); err != nil {
		return err
	}
	return os.Remove(path)
}

// RemoveAll is os.RemoveAll, unless Check refuses the path.
func RemoveAll(path string) error {
	if err := Check(path); err != nil {
		return err
	}
	return os.RemoveAll(path)
}
