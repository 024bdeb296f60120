import { limits } from '../../../ports/key-value/limits.ts'
import { type KeyScope, keyScopes } from '../../core/key-scope.ts'
import type { Journal } from '../storage/journal.ts'
import { fitKey, identityOf, type StepRecord, stepKey } from '../storage/saga-rows.ts'

/** The most key uses that a step's record lists. */
const USES_MAX = 16

/**
 * The idempotency keys of one attempt of a step or its compensation. A key that contains the step's key gets a suffix
 * only where it could meet another record: in a run that reuses an id, and in a compensation that may repeat a key of
 * its step. Elsewhere it is stored as given, so that a worker of an earlier release finds the same record.
 */
export class StepKeys implements KeyScope {
  readonly key: string
  readonly undoKey: string
  readonly isUndo: boolean
  readonly #journal: Journal
  readonly #name: string
  readonly #outer = keyScopes.getStore()
  /** The stored keys, by target and given key. */
  readonly #uses = new Map<string, string>()

  constructor(journal: Journal, name: string, phase: 'step' | 'undo') {
    this.#journal = journal
    this.#name = name
    this.isUndo = phase === 'undo'
    this.key = stepKey(journal.claimed.saga, journal.claimed.id, name, journal)
    this.undoKey = fitKey(`undo:${this.key}`)
  }

  /** The value for `StepRecord.keyUses`. Undefined if there are too many. */
  get uses(): readonly string[] | undefined {
    return this.#uses.size <= USES_MAX ? [...this.#uses.keys()] : undefined
  }

  use(target: string, key: string, row?: string): string {
    const own = this.#ownKeyIn(key)
    if (own === undefined) return this.#outer?.use(target, key, row) ?? key
    const { run, steps, claimed } = this.#journal
    claimed.keyTargets.add(
      target.startsWith('+') ? target + key.slice(0, key.indexOf(own)) + own : (row ?? target),
    )
    // The id of a job or a saga is used as a key in turn, so it must also differ from the step's ids in other queues.
    const isSameUse = (use: string): boolean =>
      use === target + key || (target.startsWith('+') && use.endsWith(`\0${key}`))
    const mayRepeatStep =
      this.isUndo && own === this.key && (steps.get(this.#name)?.keyUses?.some(isSameUse) ?? run.scopesUndo)
    const stored = mayRepeatStep ? withSuffix(key, `~undo~${identityOf(run)}`) : this.#inRun(key)
    this.#uses.set(target + key, stored)
    return stored
  }

  find(target: string, id: string): string {
    const { run, steps, claimed } = this.#journal
    const hasUsed = ([name, { keyUses }]: readonly [string, StepRecord]): boolean =>
      keyUses?.includes(target + id) ?? id.includes(stepKey(claimed.saga, claimed.id, name, this.#journal))
    const isOfOtherStep = run.isIdReused && [...steps].some(hasUsed)
    if (this.#ownKeyIn(id) === undefined && !isOfOtherStep) return this.#outer?.find(target, id) ?? id
    return this.#uses.get(target + id) ?? this.#inRun(id)
  }

  #ownKeyIn(key: string): string | undefined {
    return [this.undoKey, this.key].find((own) => key.includes(own))
  }

  #inRun(key: string): string {
    const { run } = this.#journal
    return run.isIdReused ? withSuffix(key, `~${identityOf(run)}`) : key
  }
}

const withSuffix = (key: string, suffix: string): string =>
  key.endsWith(suffix) ? key : fitKey(key, limits.idempotencyKeyCharactersMax - suffix.length) + suffix
