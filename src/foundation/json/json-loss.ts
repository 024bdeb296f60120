import { described } from '../text/described.ts'

/** A part of a value that JSON would drop or change. */
export interface JsonLoss {
  /** The path from the value, such as `.orders[3].total`; empty for the value itself. */
  readonly path: string
  readonly part: unknown
}

/**
 * Finds the first part of a value that `JSON.stringify` changes silently, such as NaN (to null) or a Map (to {}).
 * Undefined fields and objects with `toJSON` are not reported, nor with `allowsUndefined` undefined array elements.
 *
 * Call it only after `JSON.stringify` has succeeded, because it does not detect cycles. This separate pass allocates
 * nothing and is cheap, whereas a replacer function would double the time of `JSON.stringify`.
 */
export function findJsonLoss(value: unknown, allowsUndefined = false): JsonLoss | undefined {
  switch (typeof value) {
    case 'string':
    case 'boolean':
      return undefined
    case 'number':
      return Number.isFinite(value) ? undefined : { path: '', part: value }
    case 'object':
      if (value === null) return undefined
      return Array.isArray(value)
        ? findLossInArray(value, allowsUndefined)
        : findLossInObject(value, allowsUndefined)
    default:
      return hasToJson(value) ? undefined : { path: '', part: value }
  }
}

function findLossInArray(list: readonly unknown[], allowsUndefined: boolean): JsonLoss | undefined {
  for (let i = 0; i < list.length; i++) {
    if (allowsUndefined && list[i] === undefined) continue
    const lost = findJsonLoss(list[i], allowsUndefined)
    if (lost !== undefined && !hasToJson(list)) return { path: `[${i}]${lost.path}`, part: lost.part }
  }
  return undefined
}

function findLossInObject(object: object, allowsUndefined: boolean): JsonLoss | undefined {
  if (!isPlain(object)) {
    if (hasToJson(object)) return isInvalidDate(object) ? { path: '', part: object } : undefined
    if (hasHiddenState(object)) return { path: '', part: object }
  }
  const fields = object as Readonly<Record<string, unknown>>
  for (const name in fields) {
    const field = fields[name]
    if (field === undefined) continue
    const lost = findJsonLoss(field, allowsUndefined)
    // Do not report this field if it is inherited, because JSON never stores such fields, or if the object has `toJSON`
    // and so controls its own output.
    if (lost === undefined || !Object.hasOwn(fields, name) || hasToJson(object)) continue
    return { path: `${pathSegment(name)}${lost.path}`, part: lost.part }
  }
  return undefined
}

const hasToJson = (value: unknown): boolean =>
  typeof (value as { readonly toJSON?: unknown } | undefined)?.toJSON === 'function'

/** Whether the value is an invalid Date, which `JSON.stringify` silently turns into null. */
const isInvalidDate = (value: unknown): boolean =>
  Object.prototype.toString.call(value) === '[object Date]' && Number.isNaN(Number(value))

/**
 * Whether the object is a plain object, including one from another realm (such as a `vm` context), which has its own
 * `Object.prototype`.
 */
function isPlain(object: object): boolean {
  const prototype = Object.getPrototypeOf(object)
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null
}

/** Whether the object keeps its content outside its enumerable fields, as a Map does, so that JSON would lose it. */
const hasHiddenState = (object: object): boolean =>
  object instanceof Map ||
  object instanceof Set ||
  ArrayBuffer.isView(object) ||
  (Object.keys(object).length === 0 && JSON.stringify(object) === '{}')

const pathSegment = (name: string): string =>
  /^[\p{ID_Start}$_][\p{ID_Continue}$]*$/u.test(name) ? `.${name}` : `[${JSON.stringify(name)}]`

/** An error message that says what was found at which path, what would become of it, and what to do. */
export function explainJsonLoss({ path, part }: JsonLoss): string {
  return isInvalidDate(part)
    ? `value${path} is an invalid Date, which would become null: correct it, or store null in its place`
    : `value${path} is ${described(part)}, ${describeLoss(part)}`
}

function describeLoss(part: unknown): string {
  switch (typeof part) {
    case 'number':
      return 'which JSON cannot represent: store null or a string instead'
    case 'undefined':
      return 'which a JSON array cannot hold: store null instead, or remove it from the array'
    case 'bigint':
      return 'a BigInt: store it as a string, with String(…)'
    case 'function':
    case 'symbol':
      return 'which JSON cannot represent: remove it'
    default:
      return `whose content JSON would lose: ${adviceFor(part)}`
  }
}

function adviceFor(part: unknown): string {
  if (part instanceof Map) return 'store Object.fromEntries(…) of it, or [...it]'
  if (part instanceof Set) return 'store [...it]'
  if (part instanceof Promise) return 'await it first'
  if (ArrayBuffer.isView(part) || part instanceof ArrayBuffer) {
    return 'store it as a base64 string, or use the codec `bytesCodec` for values that are bytes'
  }
  return 'store its fields as a plain object, or give its class a toJSON()'
}
