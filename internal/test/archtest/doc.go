// Package archtest is for contributors. It has only tests, which check the module as a whole: what each package may import, the size
// of files and functions, what releases have exported, and that the manual agrees with the code.
package archtest
