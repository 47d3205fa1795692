// Package outdir writes files that a command leaves for the user of a peer.
package outdir
