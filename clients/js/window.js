// Bounds the transactions that a client's calls have open. Programs do not import this module.

// In bytes of transactions:
const maxWindow = 16 << 20; // more than a peer admits at once, so that the window delays nothing on long links
const minWindow = 256 << 10; // what a client keeps offering to busy peers
const minCost = 1 << 10; // what a smaller transaction counts for
const maxTimeout = 2 ** 31 - 1; // ms; a longer timer fires at once

/** The place of one call in a window. */
export class Slot {
  hasRoom = false;
  hasProgressed = false;
  /** When its wait began. */
  since = performance.now();
  /** Ends that wait. */
  wake = () => {};

  /** @param {number[]} sizes Those of its transactions. */
  constructor(sizes) {
    this.cost = sizes.reduce((sum, size) => sum + Math.max(size, minCost), 0);
  }
}

/** Slots in the order of their arrival. @extends {Set<Slot>} */
class Line extends Set {
  #rest = this.values(); // it is kept, since a new iterator would pass over all deleted entries
  /** @type {Slot | undefined} */
  #first;

  /** The line must not be empty. */
  get first() {
    this.#first ??= /** @type {Slot} */ (this.#rest.next().value);
    return this.#first;
  }

  /** @param {Slot} slot */
  delete(slot) {
    if (slot === this.#first) this.#first = undefined;
    return super.delete(slot);
  }
}

/**
 * Calls without room wait, and send nothing. A call that busy peers refuse gives its room up, and the window shrinks to what is still
 * open. It grows by what is committed, and has its full size again once no call waits. So retries follow the commits, however many
 * calls there are.
 */
export class Window {
  /** When a transaction last succeeded. */
  progressAt = -Infinity;
  #patience;
  #limit = maxWindow;
  #used = 0;
  #refused = new Line(); // they go first, since they are signed and can expire
  #fresh = new Line();

  /** @param {number} patience */
  constructor(patience) {
    this.#patience = patience;
  }

  /** Waits for room. After success the caller must call leave. @param {Slot} slot @param {AbortSignal} [signal] */
  async enter(slot, signal) {
    if (this.#refused.size + this.#fresh.size === 0) this.#limit = maxWindow;
    this.#fresh.add(slot);
    this.#admit();
    if (!slot.hasRoom) await woken(slot, signal);
    if (slot.hasRoom) return;

    this.#fresh.delete(slot);
    signal?.throwIfAborted();
    throw new Error("it was not sent, since the client's earlier calls have failed");
  }

  /** Ends a call. @param {Slot} slot */
  leave(slot) {
    const isLastRefused = !slot.hasRoom && this.#refused.size === 0;
    if (isLastRefused) this.#limit = maxWindow; // otherwise only a commit would end the others' wait

    this.#release(slot);
    if (slot.hasProgressed) this.#limit = Math.min(this.#limit + slot.cost, maxWindow);
    this.#admit();
  }

  /** Notes the success of one of a call's transactions. @param {Slot} slot */
  progress(slot) {
    slot.hasProgressed = true;
    this.progressAt = performance.now();
  }

  /**
   * Lets a call that has been refused since some time wait for room again, unless the window is at its minimum. Returns false if the
   * signal or the patience ends the wait.
   * @param {Slot} slot @param {number} since @param {AbortSignal} [signal]
   */
  async backOff(slot, since, signal) {
    if (this.#used - slot.cost < minWindow) return true;

    this.#release(slot);
    this.#limit = this.#used;
    this.#refused.add(slot);
    slot.since = since;

    while (!slot.hasRoom && this.#patienceLeft(slot) > 0 && !signal?.aborted) {
      const timer = setTimeout(() => slot.wake(), Math.min(this.#patienceLeft(slot), maxTimeout));
      await woken(slot, signal);
      clearTimeout(timer);
    }
    this.#refused.delete(slot);
    return slot.hasRoom;
  }

  /** @param {Slot} slot */
  #patienceLeft(slot) {
    return Math.max(slot.since, this.progressAt) + this.#patience - performance.now();
  }

  /** @param {Slot} slot */
  #release(slot) {
    if (slot.hasRoom) this.#used -= slot.cost;
    slot.hasRoom = false;
  }

  #admit() {
    for (const line of [this.#refused, this.#fresh]) {
      while (line.size > 0 && this.#used < this.#limit) {
        const slot = line.first;
        line.delete(slot);
        slot.hasRoom = true;
        this.#used += slot.cost;
        slot.wake();
      }
    }
  }

  /**
   * Is for a call that has exhausted its patience. Ends the calls that have waited for a whole patience without any success. Otherwise
   * each windowful of them would spend a patience of its own on the same outage.
   */
  dismissOverdue() {
    while (this.#fresh.size > 0 && this.#patienceLeft(this.#fresh.first) <= 0) {
      const slot = this.#fresh.first;
      this.#fresh.delete(slot);
      slot.wake();
    }
  }
}

/** Resolves when a slot is woken, or the signal aborts. @param {Slot} slot @param {AbortSignal} [signal] @returns {Promise<void>} */
function woken(slot, signal) {
  return new Promise((resolve) => {
    slot.wake = () => {
      signal?.removeEventListener("abort", slot.wake);
      resolve();
    };
    signal?.addEventListener("abort", slot.wake);
    if (signal?.aborted) slot.wake();
  });
}
