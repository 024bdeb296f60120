import { checkNames, checkOptions, type Misplaced } from '../../foundation/check-names.ts'
import { internal } from '../../foundation/internal.ts'
import type { KeyRange, KeyValueStore, Transaction } from './key-value-store.ts'
import {
  boundNames,
  callNames,
  checkTransactionNames,
  leaseNames,
  notInCommitOptions,
  notInWatches,
  notInWrites,
  putNames,
  rangeNames,
  readNames,
  sessionNames,
  watchNames,
  writeNames,
} from './names.ts'

/** The position of a method's options, and their rules. */
type Parameter = readonly [position: number, names: object, misplaced?: Misplaced]

const parameters: Readonly<Record<string, Parameter>> = {
  get: [1, readNames],
  getMany: [1, readNames],
  getEach: [1, readNames],
  put: [2, putNames, notInWrites],
  delete: [1, writeNames, notInWrites],
  range: [1, rangeNames],
  partialRange: [1, rangeNames],
  search: [2, readNames],
  update: [2, sessionNames],
  replicas: [1, callNames],
  removeKeyspace: [1, callNames],
  eraseRange: [1, callNames],
  stampsLinkedWrites: [0, callNames],
  surveyReplicas: [1, callNames],
  count: [1, readNames],
  commit: [1, sessionNames, notInCommitOptions],
  claim: [1, callNames],
  syncChangeMarks: [1, callNames],
  watch: [1, watchNames, notInWatches],
  cursor: [0, callNames],
  lease: [0, leaseNames],
  close: [0, { timeoutMs: 'number' }],
}

/**
 * Returns `store` as applications see it: each method first checks the names in its arguments. Engines do not, because
 * blocks forward their own options to them.
 */
export function checkedStore(store: KeyValueStore): KeyValueStore {
  const methods = new WeakMap<Method, Method>()
  return new Proxy(store, {
    get(_, name) {
      if (name === internal) return store
      const member = Reflect.get(store, name)
      if (typeof member !== 'function' || name === 'constructor') return member
      return methods.getOrInsertComputed(member, () => checkedMethod(store, String(name), member))
    },
  })
}

type Method = (...args: unknown[]) => unknown

/** A proxy keeps the properties of the method, such as those of a test's spy. */
const checkedMethod = (store: KeyValueStore, name: string, method: Method): Method =>
  new Proxy(method, {
    apply(_, __, args) {
      try {
        if (Object.hasOwn(parameters, name)) checkArguments(name, args)
      } catch (error) {
        return failAs(name, error)
      }
      return method.apply(store, args)
    },
  })

/** Returns the engine's own store, if `store` is that of a `Dure`. */
export const uncheckedStore = (store: KeyValueStore): KeyValueStore => Reflect.get(store, internal) ?? store

function checkArguments(method: string, args: readonly unknown[]): void {
  const [position, names, misplaced] = parameters[method]!
  if (method === 'lease') checkNames('the options of store.lease', args[0] as object, names)
  else if (method === 'commit') checkTransactionNames(args[0] as Transaction)
  else if (/range$|watch/i.test(method)) checkNames('the range', args[0] as KeyRange, boundNames)
  checkOptions(`store.${method}`, args[position] as object | undefined, names, misplaced)
}

/** Reports an error in the way in which the method reports those of its engine. */
function failAs(method: string, error: unknown): unknown {
  if (method === 'watch') throw error
  if (!['range', 'partialRange', 'search'].includes(method)) return Promise.reject(error)
  return { [Symbol.asyncIterator]: () => ({ next: () => Promise.reject(error) }) }
}
