import { described } from './described.ts'

/** A part of a value that JSON would leave out or make something else of. */
export interface JsonLoss {
  /** From the value on: `.orders[3].total`; empty for the value itself. */
  readonly path: string
  readonly part: unknown
}

/**
 * The first part of a value that `JSON.stringify` changes in silence: NaN becomes null, a Map becomes {}.
 *
 * What has a `toJSON` is as it says, fields that are undefined are left out. It is a look at a value that JSON has a text
 * for, so there is no circle in it. One pass that allocates nothing takes a fraction of the time of `JSON.stringify`; a
 * replacer would double it.
 */
export function findJsonLoss(value: unknown): JsonLoss | undefined {
  switch (typeof value) {
    case 'string':
    case 'boolean':
      return undefined
    case 'number':
      return Number.isFinite(value) ? undefined : { path: '', part: value }
    case 'object':
      if (value === null) return undefined
      return Array.isArray(value) ? findLossInArray(value) : findLossInObject(value)
    default:
      return hasToJson(value) ? undefined : { path: '', part: value }
  }
}

function findLossInArray(list: readonly unknown[]): JsonLoss | undefined {
  for (let i = 0; i < list.length; i++) {
    const lost = findJsonLoss(list[i])
    if (lost !== undefined && !hasToJson(list)) return { path: `[${i}]${lost.path}`, part: lost.part }
  }
  return undefined
}

function findLossInObject(object: object): JsonLoss | undefined {
  if (!isPlain(object)) {
    if (hasToJson(object)) return isInvalidDate(object) ? { path: '', part: object } : undefined
    if (hasHiddenState(object)) return { path: '', part: object }
  }
  const fields = object as Readonly<Record<string, unknown>>
  for (const name in fields) {
    const field = fields[name]
    if (field === undefined) continue
    const lost = findJsonLoss(field)
    // What is inherited is not stored, and an object with a `toJSON` of its own is as that says.
    if (lost === undefined || !Object.hasOwn(fields, name) || hasToJson(object)) continue
    return { path: `${pathSegment(name)}${lost.path}`, part: lost.part }
  }
  return undefined
}

const hasToJson = (value: unknown): boolean =>
  typeof (value as { readonly toJSON?: unknown } | undefined)?.toJSON === 'function'

/** Its own form is null. */
const isInvalidDate = (value: unknown): boolean =>
  Object.prototype.toString.call(value) === '[object Date]' && Number.isNaN(Number(value))

/** Also an object of another realm: its prototype is the root there. */
function isPlain(object: object): boolean {
  const prototype = Object.getPrototypeOf(object)
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null
}

/** Its content is not in its fields. */
const hasHiddenState = (object: object): boolean =>
  object instanceof Map ||
  object instanceof Set ||
  ArrayBuffer.isView(object) ||
  (Object.keys(object).length === 0 && JSON.stringify(object) === '{}')

const pathSegment = (name: string): string =>
  /^[\p{ID_Start}$_][\p{ID_Continue}$]*$/u.test(name) ? `.${name}` : `[${JSON.stringify(name)}]`

/** A sentence for who asked to store it: what was found where, what would become of it, and what to do. */
export function explainJsonLoss({ path, part }: JsonLoss): string {
  return isInvalidDate(part)
    ? `value${path} is an invalid Date, which would become null: correct it, or store null in its place`
    : `value${path} is ${described(part)}, ${describeLoss(part)}`
}

function describeLoss(part: unknown): string {
  switch (typeof part) {
    case 'number':
      return 'which JSON has no form for: store null or a text in its place'
    case 'undefined':
      return 'which a list in JSON cannot hold: store null in its place, or leave it out of the list'
    case 'bigint':
      return 'a BigInt: store it as a text, by String(…)'
    case 'function':
    case 'symbol':
      return 'which JSON has no form for: leave it out'
    default:
      return `of which JSON would not keep the content: ${adviceFor(part)}`
  }
}

function adviceFor(part: unknown): string {
  if (part instanceof Map) return 'store Object.fromEntries(…) of it, or [...it]'
  if (part instanceof Set) return 'store [...it]'
  if (part instanceof Promise) return 'await it first'
  if (ArrayBuffer.isView(part) || part instanceof ArrayBuffer) {
    return 'store it as text in base64, or use the codec `bytesCodec` for values that are bytes'
  }
  return 'store its fields as a plain object, or give its class a toJSON()'
}
