/**
 * How a class can be copied. JavaScript gives no access to private fields, so this is inferred from the class's source.
 *
 * - `public`: all its state is in properties, which can be copied.
 * - `immutable`: it has hidden state, and no method writes to it. Instances can be shared.
 * - `mutable`: it has hidden state, and a method writes to it.
 */
export type ClassKind = 'public' | 'immutable' | 'mutable'

/**
 * Matches class source that uses private state: `#field`, or what compilers and older code use in its place, a WeakMap
 * keyed by `this`.
 */
const HIDDEN_STATE = /\.#[\p{ID_Start}$_]|(?:\.[gs]et|rivate\w*)\(this[,)]/u
const MEMBER = String.raw`(?:\.#?[\w$]+|\[[^\]]*\])`
const FIELD = String.raw`(?:this${MEMBER}|\(this(?:,[^()]*)?\))${MEMBER}*`
const ASSIGNMENT = String.raw`\s*(?:[-+*/%|&^]?=(?![=>])|\+\+|--)`
const MUTATOR = String.raw`\.(?:push|pop|shift|unshift|splice|sort|reverse|fill|add|set|delete|clear)\(`
const WRITE = new RegExp(
  String.raw`${FIELD}(?:${ASSIGNMENT}|${MUTATOR})|(?:\+\+|--|delete |assign\()this\b|[sS]et\(this,`,
)
const COPYABLE_BUILT_INS: ReadonlySet<unknown> = new Set([Array, Map, Set, Date])

interface ClassFacts {
  readonly hasHiddenState: boolean
  readonly writes: boolean
  readonly takesArguments: boolean
}

const facts = new WeakMap<object, ClassFacts>()

export function kindOf(instance: object): ClassKind {
  const { hasHiddenState, writes } = factsOf(instance)
  // An arrow function in a field stays bound to the original instance, so such an instance cannot be copied.
  const isCopyable = !hasHiddenState && !ownValues(instance).some((value) => typeof value === 'function')
  if (isCopyable) return 'public'
  return writes ? 'mutable' : 'immutable'
}

/**
 * Returns a function that constructs objects equal to `instance`. Returns undefined if the constructor takes arguments,
 * or if `instance` differs from a newly constructed object.
 */
export function factoryOf(instance: object): (() => object) | undefined {
  if (factsOf(instance).takesArguments) return undefined
  const create = () => new (instance.constructor as new () => object)()
  return fingerprint(create()) === fingerprint(instance) ? create : undefined
}

/**
 * Whether an instance is a static member of its class, such as `Status.OPEN`. Applications compare those by identity,
 * so they must not be copied.
 */
export const isEnumMember = (instance: object): boolean =>
  typeof instance.constructor === 'function' && ownValues(instance.constructor).includes(instance)

/** A digest of an instance's properties, getters and `toJSON`. It changes when the instance is visibly mutated. */
export function fingerprint(instance: object): string {
  const shown = ownValues(instance)
  for (const prototype of prototypesOf(instance)) {
    for (const [name, { get, value }] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
      try {
        shown.push((name === 'toJSON' ? value : get)?.call(instance))
      } catch {
        // A getter may throw, for example one that reads the first item of an empty cart. Record that in the
        // fingerprint.
        shown.push('throws')
      }
    }
  }
  const parts: string[] = []
  const seen = new Set<unknown>([instance])
  // The loop also visits the values that it appends to `shown`.
  for (const value of shown) {
    if (typeof value !== 'object' || value === null) parts.push(`${typeof value} ${String(value)}`)
    else if (value instanceof Date) parts.push(String(value.getTime()))
    else if (!seen.has(value)) {
      seen.add(value)
      const items = value instanceof Map || value instanceof Set ? [...value] : ownValues(value)
      parts.push(`${items.length} ${Object.keys(value)}`)
      for (const item of items) shown.push(item)
    }
  }
  return parts.join('\0')
}

const ownValues = (object: object): unknown[] =>
  Object.keys(object).map((name) => Object.getOwnPropertyDescriptor(object, name)!.value)

/** Returns the prototype chain of an instance, without the `Object.prototype` at its end. */
function prototypesOf(instance: object): object[] {
  const all: object[] = []
  for (let at = Object.getPrototypeOf(instance); at !== null; at = Object.getPrototypeOf(at)) all.push(at)
  return all.slice(0, -1)
}

function factsOf(instance: object): ClassFacts {
  const prototype = Object.getPrototypeOf(instance) as object
  const known = facts.get(prototype)
  if (known !== undefined) return known
  const sources = prototypesOf(instance)
    .map((each) => each.constructor)
    .filter((each) => typeof each === 'function' && each !== Object && !COPYABLE_BUILT_INS.has(each))
    .map((each) => Function.prototype.toString.call(each))
  const found = {
    hasHiddenState: sources.some((source) => HIDDEN_STATE.test(source) || source.includes('[native code]')),
    writes: sources.some((source) => source.startsWith('class') && WRITE.test(withoutConstructor(source))),
    takesArguments: sources.some((source) => /^function|\bconstructor\s*\(\s*[^\s)]/.test(source)),
  }
  facts.set(prototype, found)
  return found
}

function withoutConstructor(source: string): string {
  const start = source.search(/(?<![.\w])constructor\s*\(/)
  if (start === -1) return source
  let depth = 0
  for (let at = start; at < source.length; at++) {
    if ('({'.includes(source[at]!)) depth++
    if (')}'.includes(source[at]!) && --depth === 0 && source[at] === '}') {
      return source.slice(0, start) + source.slice(at)
    }
  }
  return source
}
