/** Whether JSON converts a matching part of the value with `toJSON`, as it does a Date. The value must have no cycle. */
export function hasConvertedPart(value: unknown, matches: (part: object) => boolean = () => true): boolean {
  if (typeof value !== 'object' || value === null) return false
  if ('toJSON' in value && typeof value.toJSON === 'function') return matches(value)
  return Object.values(value).some((part) => hasConvertedPart(part, matches))
}
