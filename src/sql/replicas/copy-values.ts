/** Deep enough for the rows of a bulk insert, `{ values: [[[1, 2], [3, 4]]] }`. The limit also stops at a cycle. */
const DEPTH_MAX = 4

/**
 * Copies the arrays, dates, buffers and plain objects among a statement's values. A driver serializes them during the
 * call, so the caller may reuse them afterwards, whereas a routed client first waits for a connection.
 */
export function copyValues<Value>(value: Value, depth = DEPTH_MAX): Value {
  if (typeof value !== 'object' || value === null) return value
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype === Date.prototype) return new Date(Number(value)) as Value
  if (prototype === Uint8Array.prototype) return (value as unknown as Uint8Array).slice() as Value
  if (Buffer.isBuffer(value)) return Buffer.from(value) as Value
  if (depth === 0) return value
  if (prototype === Array.prototype)
    return (value as unknown[]).map((each) => copyValues(each, depth - 1)) as Value
  if (prototype !== Object.prototype) return value
  const entries = Object.entries(value)
  // An object with methods, such as `toPostgres` or `toJSON`, serializes itself and may depend on its identity.
  if (entries.some(([, each]) => typeof each === 'function')) return value
  return Object.fromEntries(entries.map(([key, each]) => [key, copyValues(each, depth - 1)])) as Value
}
