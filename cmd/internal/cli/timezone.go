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

// LogsItself is the key of an annotation for a command whose standard error is a log. It has to call CheckTimeZone itself.
const LogsItself = "logs itself"

func warnOfTimeZone(cmd *cobra.Command) {
	_, logsItself := cmd.Annotations[LogsItself]
	if err := CheckTimeZone(); err != nil && !logsItself {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", err)
	}
}
