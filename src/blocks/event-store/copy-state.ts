import { isEnumMember, kindOf } from './state-classes.ts'

type Fields = Record<PropertyKey, unknown>

/**
 * A callback for class instances with private fields, which `copyState` cannot copy itself. Returns the object that
 * replaces the instance in the copied state.
 */
export type CopyHidden = (instance: object, isMutable: boolean) => object

export interface StateCopy<State> {
  readonly state: State
  /**
   * Whether the state has only ordinary objects, arrays, maps, sets and dates, so that `copyPlainState` can copy it.
   */
  readonly isPlain: boolean
}

/**
 * Deep-copies the state of a stream. Unlike `copyValue`, it also copies class instances, accessors and binary data, and
 * handles any depth. Cycles and shared references are preserved. Deeply frozen objects and enum members keep their
 * identity.
 */
export function copyState<State>(original: State, copyHidden: CopyHidden): StateCopy<State> {
  let isPlain = true
  const copies = new Map<object, object>()
  const unfilled: object[] = []
  const copyOf = (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null) return value
    let copy = copies.get(value)
    if (copy !== undefined) return copy
    const isBuiltIn = PLAIN.has(Object.getPrototypeOf(value))
    copy = isConstant(value) ? value : isBuiltIn ? undefined : copyWhole(value, copyHidden)
    if (!isBuiltIn || copy !== undefined) isPlain = false
    if (copy === undefined) {
      copy = isBuiltIn
        ? emptyLike(value)
        : Object.setPrototypeOf(emptyLike(value), Object.getPrototypeOf(value))
      unfilled.push(value)
    }
    copies.set(value, copy!)
    return copy
  }
  const state = copyOf(original) as State
  for (let value = unfilled.pop(); value !== undefined; value = unfilled.pop()) {
    const copy = copies.get(value) as Fields
    const isCollection = copyEntries(value, copy, copyOf)
    if (isDenseArray(value)) {
      for (let i = 0; i < value.length; i++) copy[i] = copyOf(value[i])
      continue
    }
    for (const name of Reflect.ownKeys(value)) {
      const property = Object.getOwnPropertyDescriptor(value, name)!
      const isOrdinary = 'value' in property && property.enumerable && typeof name === 'string'
      if (!isOrdinary || isCollection || name === '__proto__') isPlain = false
      // Assigning to an inherited property could call a setter, so such a property is set with `defineProperty`.
      if (isOrdinary && !(name in copy)) copy[name] = copyOf(property.value)
      else if (!('value' in property)) Object.defineProperty(copy, name, property)
      else Object.defineProperty(copy, name, { ...property, value: copyOf(property.value), writable: true })
    }
  }
  return { state, isPlain }
}

/** Deep-copies a state faster than `copyState`. Use it only for a state for which `copyState` returned `isPlain`. */
export function copyPlainState<State>(original: State): State {
  if (typeof original !== 'object' || original === null) return original
  const copies = new Map<object, object>()
  const copyOf = (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null) return value
    let copy = copies.get(value)
    if (copy === undefined) {
      if (Array.isArray(value)) copy = value.slice()
      else copy = Object.getPrototypeOf(value) === Object.prototype ? { ...value } : emptyLike(value)
      copies.set(value, copy)
    }
    return copy
  }
  const state = copyOf(original) as State
  // `copyOf` adds nested objects to `copies` during this loop, and the loop visits them too.
  for (const [value, copy] of copies) {
    if (Array.isArray(copy)) for (let i = 0; i < copy.length; i++) copy[i] = copyOf(copy[i])
    else if (!copyEntries(value, copy, copyOf)) {
      for (const name of Object.keys(copy)) (copy as Fields)[name] = copyOf((copy as Fields)[name])
    }
  }
  return state
}

const PLAIN: ReadonlySet<unknown> = new Set([Object, Array, Map, Set, Date].map(({ prototype }) => prototype))

/** Returns whether this is an array without holes and without named properties. */
export const isDenseArray = (value: object): value is unknown[] =>
  Array.isArray(value) &&
  Object.values(value).length === value.length &&
  (value.length === 0 || value.length - 1 in value)

function emptyLike(value: object): object {
  if (Array.isArray(value)) return []
  if (value instanceof Map) return new Map()
  if (value instanceof Set) return new Set()
  return value instanceof Date ? structuredClone(value) : {}
}

/**
 * Copies the entries of a Map or a Set into `copy`. Returns true for a Map, a Set or a Date, and false for any other
 * object.
 */
function copyEntries(value: object, copy: object, copyOf: (value: unknown) => unknown): boolean {
  // Call the built-in `set` and `add`, because a subclass may override them.
  if (value instanceof Map) {
    for (const [key, item] of value) Map.prototype.set.call(copy, copyOf(key), copyOf(item))
  } else if (value instanceof Set) {
    for (const item of value) Set.prototype.add.call(copy, copyOf(item))
  } else return value instanceof Date
  return true
}

/**
 * Copies an object that cannot be copied property by property, such as binary data or an instance with private fields.
 * Returns undefined for any other object.
 */
function copyWhole(value: object, copyHidden: CopyHidden): object | undefined {
  // Use the `slice` of Uint8Array, which copies. A Buffer's own `slice` would share its memory.
  if (value instanceof Uint8Array) return Uint8Array.prototype.slice.call(value)
  if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer || value instanceof RegExp) {
    return structuredClone(value)
  }
  if (Object.getPrototypeOf(value) === null) return undefined
  if (isEnumMember(value)) return value
  const kind = kindOf(value)
  return kind === 'public' ? undefined : copyHidden(value, kind === 'mutable')
}

const constants = new WeakSet<object>()
const CONSTANT_DEPTH_MAX = 8

/**
 * Returns whether a value is deeply frozen. Maps, sets, dates and objects with private fields never qualify, because
 * they stay mutable when frozen.
 */
function isConstant(value: unknown, depth = 0): boolean {
  if (typeof value !== 'object' || value === null) return true
  if (!Object.isFrozen(value)) return false
  if (constants.has(value)) return true
  if (depth === CONSTANT_DEPTH_MAX || value instanceof Map || value instanceof Set || value instanceof Date) {
    return false
  }
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype !== null && !PLAIN.has(prototype) && kindOf(value) !== 'public') return false
  const properties = Object.values(Object.getOwnPropertyDescriptors(value))
  if (!properties.every((property) => isConstant(property.value, depth + 1))) return false
  constants.add(value)
  return true
}
