package memory

import "os"

// YieldToOthers asks Linux to end this process first if memory runs out. Otherwise it would end the largest one, which is the peer
// beside a command. Elsewhere it has no effect.
func YieldToOthers() {
	f, err := os.OpenFile("/proc/self/oom_score_adj", os.O_WRONLY, 0)
	if err != nil {
		return
	}
	defer f.Close()

	f.WriteString("1000") // the highest score, which needs no privilege
}
