package outcomes

import "sync"

// cacheSize covers the blocks of a few seconds at the highest rate.
const cacheSize = 256

// cache has the values that were added last. Its zero value is empty.
type cache[K comparable, V any] struct {
	mu     sync.Mutex
	values map[K]V
	order  []K // the oldest first
}

func (c *cache[K, V]) get(key K) (V, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	value, ok := c.values[key]
	return value, ok
}

func (c *cache[K, V]) put(key K, value V) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.values == nil {
		c.values = map[K]V{}
	}
	if _, isKnown := c.values[key]; !isKnown {
		c.order = append(c.order, key)
	}
	c.values[key] = value

	if len(c.order) > cacheSize {
		delete(c.values, c.order[0])
		c.order = c.order[1:]
	}
}
