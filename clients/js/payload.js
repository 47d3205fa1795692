// Copies a payload for the method sign of a subclass, which may read the payload's class and fields as well as its bytes.

/** Listing the fields of an array also visits each byte, so longer ones are assumed to have some. */
const maxListedBytes = 1024;

/**
 * Returns a copy of the same class, such as Buffer. It calls no constructor, which may take other arguments than that of Uint8Array.
 * @param {string | Uint8Array} bytes @returns {string | Uint8Array}
 */
export function copyOf(bytes) {
  if (typeof bytes === "string") return bytes;

  const copy = new Uint8Array(bytes);
  if (!isBuiltIn(bytes)) return Object.setPrototypeOf(copy, membersOf(bytes, copy));

  const mayHaveFields = bytes.length > maxListedBytes || Object.keys(bytes).length > bytes.length;
  return Object.setPrototypeOf(copy, mayHaveFields ? bytes : Object.getPrototypeOf(bytes));
}

/** @param {object} object */
function isBuiltIn(object) {
  return ["Uint8Array", "Buffer"].includes(object.constructor.name);
}

/**
 * Returns a prototype that gives the copy all members of the original. Only the original has the private fields, so the methods and getters of
 * a program's own class run on it, unless the program has changed its bytes.
 * @param {Uint8Array} original @param {Uint8Array} copy
 */
function membersOf(original, copy) {
  return new Proxy(original, {
    get(_, name) {
      const runsOnOriginal = isDefinedByProgram(original, name) && areEqual(original, copy);
      if (!runsOnOriginal) return Reflect.get(original, name, copy);

      const member = Reflect.get(original, name);
      return typeof member === "function" ? member.bind(original) : member;
    },
  });
}

/** @param {Uint8Array} bytes @param {string | symbol} name */
function isDefinedByProgram(bytes, name) {
  let prototype = Object.getPrototypeOf(bytes);
  while (!isBuiltIn(prototype) && !Object.hasOwn(prototype, name)) prototype = Object.getPrototypeOf(prototype);
  return name !== "constructor" && !isBuiltIn(prototype);
}

/** @param {Uint8Array} first @param {Uint8Array} second */
function areEqual(first, second) {
  const [a, b] = [new Uint8Array(first), new Uint8Array(second)]; // without the members that a program may override
  return a.length === b.length && a.every((byte, i) => byte === b[i]);
}
