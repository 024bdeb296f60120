/**
 * The symbol under which a public object exposes its internals to other parts of Dure, as in `queue[internal]`.
 *
 * The package does not export it, so these properties are not public API. They are not enumerable, so they do not
 * appear in logs or copies.
 */
export const internal: unique symbol = Symbol.for('dure.internal')
