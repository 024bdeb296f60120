/**
 * Key of the member through which a public object serves other parts of Dure: `queue[internal]`, `dure[internal]`.
 *
 * No entry of the package exports it, so these members are not public API. They are not enumerable, so they do not appear in logs or copies.
 */
export const internal: unique symbol = Symbol.for('dure.internal')
