package cli

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // container images have no zone files

	"github.com/spf13/cobra"
)

// CheckTimeZone returns an error if the variable TZ names a zone that cannot be loaded. Go then uses UTC in silence.
func CheckTimeZone() error {
	name := os.Getenv("TZ")
	meansUTC := slices.Contains([]string{"", "UTC", "UTC0"}, strings.TrimPrefix(name, ":"))
	if meansUTC || time.Local.String() != "UTC" {
		return nil
	}
	return fmt.Errorf("TZ is %q, which names no time zone, so times are in UTC: want a name such as America/New_York", name)
}

// WarnOfTimeZone prints the error of CheckTimeZone. Only a command that reads a local time calls it, since scripts may parse the output of others.
func WarnOfTimeZone(cmd *cobra.Command) {
	if err := CheckTimeZone(); err != nil {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", err)
	}
}
