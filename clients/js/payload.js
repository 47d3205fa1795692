// The method sign of a subclass may use a payload's class and fields as well as its bytes. So only a plain buffer can be replaced by a copy
// without a difference.

/** Listing the fields of an array also visits each byte, so those of longer ones stay unknown. */
const maxListedBytes = 1024;

/**
 * Reports whether a payload is known to be more than its bytes: it has a class of the program, or fields.
 * @param {string | Uint8Array} bytes
 */
export function hasMembers(bytes) {
  if (typeof bytes === "string") return false;

  const isBuiltIn = ["Uint8Array", "Buffer"].includes(bytes.constructor.name);
  if (!isBuiltIn) return true;
  return bytes.length <= maxListedBytes && Reflect.ownKeys(bytes).length > bytes.length;
}

/**
 * Returns a copy of the same class, which inherits any public fields from the original. It calls no constructor, which may take other
 * arguments than that of Uint8Array.
 * @param {string | Uint8Array} bytes @returns {string | Uint8Array}
 */
export function copyOf(bytes) {
  if (typeof bytes === "string") return bytes;

  const mayHaveFields = bytes.length > maxListedBytes || hasMembers(bytes);
  return Object.setPrototypeOf(new Uint8Array(bytes), mayHaveFields ? bytes : Object.getPrototypeOf(bytes));
}
