import { limits } from '../../../ports/key-value/limits.ts'
import { type KeyScope, keyScopes } from '../../core/key-scope.ts'
import type { Journal } from '../storage/journal.ts'
import { fitKey, identityOf, stepKey } from '../storage/saga-rows.ts'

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
  readonly #journal: Journal
  readonly #name: string
  readonly #phase: 'step' | 'undo'
  readonly #outer = keyScopes.getStore()
  /** The stored keys, by target and given key. */
  readonly #uses = new Map<string, string>()

  constructor(journal: Journal, name: string, phase: 'step' | 'undo') {
    this.#journal = journal
    this.#name = name
    this.#phase = phase
    this.key = stepKey(journal.claimed.saga, journal.claimed.id, name, journal.run.generation)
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
    const mayRepeatStep =
      this.#phase === 'undo' &&
      own === this.key &&
      (steps.get(this.#name)?.keyUses?.includes(target + key) ?? run.scopesUndo)
    const stored = mayRepeatStep ? withSuffix(key, `~undo~${identityOf(run)}`) : this.#inRun(key)
    this.#uses.set(target + key, stored)
    return stored
  }

  find(target: string, id: string): string {
    if (this.#ownKeyIn(id) === undefined) return this.#outer?.find(target, id) ?? id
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
