import { refused } from '../model.ts'
import { callText, decodeWith, keyOf, keysOf, type LibraryModel, type ModelOptions } from './library-model.ts'

/**
 * A call on a lock. `holder` names the caller if only the holder may release the lock. `key` is set if the history has
 * several locks.
 */
export interface LockInput {
  readonly kind: 'acquire' | 'release'
  readonly holder?: string
  readonly key?: string
}

/**
 * False if the lock was already held (`acquire`) or not held by the caller (`release`). Otherwise the call
 * succeeded.
 */
export type LockOutput = boolean | undefined

/** The holder: undefined if the lock is free, and `''` for an anonymous holder. */
type Holder = string | undefined

/**
 * A lock: acquired when it is free, released when it is held.
 *
 * ```ts
 * checkLinearizable(readHistory('lock.edn'), models.lock({ holders: 'checked' }))
 * ```
 *
 * A call that is recorded as failed did not happen. With `holders: 'checked'` only the process that acquired the lock
 * releases it.
 */
export function lock(options: ModelOptions = {}): LibraryModel<Holder, LockInput, LockOutput> {
  return {
    name: 'lock',
    options,
    initial: undefined,
    forOrigin: () => lock(options),
    step(state, { kind, holder = '' }, output) {
      const does = kind === 'acquire' ? state === undefined : state === holder
      // Acquiring a held lock, or releasing one that the caller does not hold, changes nothing. It contradicts the
      // model only if it reported success.
      if (!does) return output === true ? refused : state
      if (output === false) return refused
      return kind === 'acquire' ? holder : undefined
    },
    keysOf,
    observes: (_, output) => output === false,
    stateKey: (state) => (state === undefined ? 0 : `held ${state}`),
    describe: ({ kind, key, holder }, output) =>
      `${callText(kind, key)}${holder === undefined ? '' : ` (${holder})`}${output === false ? ' refused' : ''}`,
    describeState: (state) => (state === undefined ? 'free' : state === '' ? 'held' : `held by ${state}`),
    decode(history) {
      const decodeAs =
        (kind: LockInput['kind']) =>
        (operation: Parameters<Parameters<typeof decodeWith>[2][string]>[0]) => ({
          input: {
            kind,
            ...(options.holders === 'checked' ? { holder: `process ${operation.process}` } : {}),
            ...keyOf(operation),
          },
          output: operation.answer !== false,
        })
      return decodeWith<LockInput, LockOutput>(history, 'lock', {
        acquire: decodeAs('acquire'),
        release: decodeAs('release'),
      })
    },
  }
}
