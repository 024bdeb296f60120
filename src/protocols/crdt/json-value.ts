const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null

/** Values are copied into and out of a replica, because no merge would repair a mutation of its state. */
export const copyJson = <Value>(value: Value): Value =>
  isObject(value) ? JSON.parse(JSON.stringify(value)) : value

/** Ignores the order of fields, which storage such as PostgreSQL's `jsonb` does not preserve. */
export function equalJson(left: unknown, right: unknown): boolean {
  if (!isObject(left) || !isObject(right)) return left === right
  const names = Object.keys(left)
  return (
    Array.isArray(left) === Array.isArray(right) &&
    names.length === Object.keys(right).length &&
    names.every((name) => Object.hasOwn(right, name) && equalJson(left[name], right[name]))
  )
}
