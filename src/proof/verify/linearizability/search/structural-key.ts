/**
 * A string that two values share exactly when they are structurally equal. Arrays are compared by position;
 * plain objects, Maps and Sets by content in any order; class instances by their own fields and class name.
 */
export function structuralKey(value: unknown): string {
  switch (typeof value) {
    case 'string':
      return JSON.stringify(value)
    case 'number':
      return String(value)
    case 'bigint':
      return `${value}n`
    case 'boolean':
    case 'undefined':
      return String(value)
    case 'symbol':
    case 'function':
      throw new TypeError(
        `found a ${typeof value} in a state, input or output of a model: these are compared by content, so use plain data`,
      )
    default:
      return value === null ? 'null' : objectKey(value as object)
  }
}

function objectKey(value: object): string {
  if (Array.isArray(value)) return `[${value.map(structuralKey).join(',')}]`
  if (value instanceof Set) return `#{${Array.from(value, structuralKey).sort().join(',')}}`
  if (value instanceof Map)
    return `<${Array.from(value, ([key, of]) => `${structuralKey(key)}:${structuralKey(of)}`)
      .sort()
      .join(',')}>`
  if (ArrayBuffer.isView(value)) return `${value.constructor.name}[${value}]`
  const prototype: object | null = Object.getPrototypeOf(value)
  const name = prototype === null || prototype === Object.prototype ? '' : prototype.constructor.name
  return `${name}{${fieldsKey(value as Record<string, unknown>)}}`
}

/**
 * Serializes an object's fields in name order. The fields are often in that order already, so this sorts only if it
 * finds one that is not.
 */
function fieldsKey(value: Record<string, unknown>): string {
  let text = ''
  let last = ''
  for (const field of Object.keys(value)) {
    if (field < last) return sortedFieldsKey(value)
    last = field
    const of = value[field]
    if (of !== undefined) text += `${text === '' ? '' : ','}${fieldName(field)}:${structuralKey(of)}`
  }
  return text
}

function sortedFieldsKey(value: Record<string, unknown>): string {
  return Object.keys(value)
    .sort()
    .filter((field) => value[field] !== undefined)
    .map((field) => `${fieldName(field)}:${structuralKey(value[field])}`)
    .join(',')
}

/** Quotes a field name. Most names need no escaping, so they skip `JSON.stringify`. */
const fieldName = (field: string): string => (PLAIN_NAME.test(field) ? `"${field}"` : JSON.stringify(field))

const PLAIN_NAME = /^\w+$/
