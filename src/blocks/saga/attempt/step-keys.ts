import { limits } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { errorText } from '../../core/error-text.ts'
import { type KeyScope, keyScopes } from '../../core/key-scope.ts'
import { withCauses } from '../../core/listed-class.ts'
import { logOf } from '../../core/monitor.ts'
import type { RetriedWork } from '../../core/saved-keys.ts'
import { dateOf } from '../../schedule/due-times.ts'
import { fitKey, stepKey, stepWorkId, withoutIds } from '../storage/derived-ids.ts'
import type { Journal } from '../storage/journal.ts'
import type { StepRecord } from '../storage/saga-rows.ts'
import { DAY_MS } from '../storage/used-id.ts'

/** The most key uses that a step's record lists. */
const USES_MAX = 16

/**
 * The idempotency keys of one attempt of a step or its compensation. A key that contains the step's key gets a suffix
 * only where it could meet another record: in a run that reuses an id, and in a compensation that may repeat a key of
 * its step. Elsewhere it is stored as given, so that the keys of existing runs never change.
 */
export class StepKeys implements KeyScope {
  readonly key: string
  readonly undoKey: string
  readonly isUndo: boolean
  readonly retried: RetriedWork
  readonly #context: BlockContext
  readonly #journal: Journal
  readonly #name: string
  readonly #outer = keyScopes.getStore()
  /** The stored keys, by target and given key. */
  readonly #uses = new Map<string, string>()
  /** When an earlier attempt may have used the key. */
  readonly #earlierAtMs: number | undefined
  #usedAtMs: number | undefined

  constructor(context: BlockContext, journal: Journal, name: string, phase: 'step' | 'undo') {
    this.#context = context
    this.#journal = journal
    this.#name = name
    this.isUndo = phase === 'undo'
    this.key = stepKey(journal.claimed.saga, journal.claimed.id, name, journal)
    this.undoKey = fitKey(`undo:${this.key}`)
    const record = journal.steps.get(name)
    // A lost or interrupted attempt could not record its use of the key.
    const isUnknown = journal.claimed.isRecovered || journal.run.interrupted !== undefined
    this.#earlierAtMs = this.isUndo
      ? record?.undoFailures?.sinceMs
      : (record?.keyUsedAt ?? (isUnknown ? record?.beganAt : undefined))
    const hasFailed = this.isUndo ? record?.undoFailures : record?.failures || record?.isSnoozed
    const isRetry = hasFailed || isUnknown || this.#earlierAtMs !== undefined
    const id = (): string => stepWorkId(journal.run, phase, this.key)
    const kind = `${this.isUndo ? 'undo of' : 'step'} ${withoutIds(this.#name)}`
    this.retried = { id, kind, sinceMs: isRetry ? record?.beganAt : undefined }
  }

  /** The value for `StepRecord.keyUsedAt`, after an attempt that did not succeed. A handler that still runs may yet use its key. */
  usedAtMs(): number | undefined {
    const isRunning = [...this.#journal.claimed.handlers].some(({ step }) => step === this.#name)
    const pendingAtMs = isRunning ? this.#context.runtime.clock.wallMs() : undefined
    return this.#earlierAtMs ?? this.#usedAtMs ?? pendingAtMs
  }

  /** The value for `StepRecord.keyUses`. Undefined if there are too many. */
  get uses(): readonly string[] | undefined {
    return this.#uses.size <= USES_MAX ? [...this.#uses.keys()] : undefined
  }

  use(target: string, key: string, row?: string): string {
    const own = this.#ownKeyIn(key)
    if (own === undefined) return this.#outer?.use(target, key, row) ?? key
    const { run, steps, claimed } = this.#journal
    // A key that a row lists does not expire before that row.
    if (row === undefined && this.#usedAtMs === undefined) this.#recordFirstUse()
    claimed.keyTargets.add(
      target.startsWith('+') ? target + key.slice(0, key.indexOf(own)) + own : (row ?? target),
    )
    // The id of a job or a saga is used as a key in turn, so it must also differ from the step's ids in other queues.
    const isSameUse = (use: string): boolean =>
      use === target + key || (target.startsWith('+') && use.endsWith(`\0${key}`))
    const mayRepeatStep =
      this.isUndo && own === this.key && (steps.get(this.#name)?.keyUses?.some(isSameUse) ?? run.scopesUndo)
    const stored = mayRepeatStep ? withSuffix(key, `~undo~${run.runId}`) : this.#inRun(key)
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

  /**
   * Explains an error that may come from a key in an HTTP header. Such keys are not encoded, because an attempt that is
   * repeated after an upgrade must send the same key.
   */
  warnIfRefusedAsHeader(error: unknown): void {
    if (/^[ -~]*$/.test(this.key) || !withCauses(error).some(isHeaderError)) return
    const { saga, id } = this.#journal.claimed
    const where = `saga ${saga}/${id}`
    logOf(this.#context).warnOnce(
      { event: 'key-not-ascii', where, step: this.#name },
      `${where}: the key of the step ${this.#name} contains the run's id and the step's name, and HTTP headers take only ASCII: send encodeURIComponent(step.key), and likewise step.undoKey`,
      `key-not-ascii saga ${saga}`,
    )
  }

  #recordFirstUse(): void {
    this.#usedAtMs = this.#context.runtime.clock.wallMs()
    if (this.#earlierAtMs === undefined || this.#usedAtMs < this.#earlierAtMs + DAY_MS) return
    const { saga, id } = this.#journal.claimed
    const where = `saga ${saga}/${id}`
    logOf(this.#context).warn(
      { event: 'key-expired', where, step: this.#name },
      `${where}: the ${this.isUndo ? 'compensation of' : 'step'} ${this.#name} may repeat the effect of an attempt from over a day ago, because idempotency keys expire: check for a duplicate, and prefer tx.confirm(step)`,
    )
  }

  #ownKeyIn(key: string): string | undefined {
    return [this.undoKey, this.key].find((own) => key.includes(own))
  }

  #inRun(key: string): string {
    const { run } = this.#journal
    return run.isIdReused ? withSuffix(key, `~${run.runId}`) : key
  }
}

/** Tells the operator of a stuck run until when a retry is deduplicated. Empty if no step depends on that. */
export function describeKeyExpiry({ steps }: Journal, failed: readonly number[]): string {
  const open = [...steps]
    .filter(([, { keyUsedAt, end, order }]) => keyUsedAt !== undefined && (!end || failed.includes(order)))
    .sort(([, left], [, right]) => left.order - right.order)
  if (open.length === 0) return ''
  const expiry = dateOf(Math.min(...open.map(([, { keyUsedAt }]) => keyUsedAt!)) + DAY_MS).toISOString()
  return ` (after ${expiry}, a retry may repeat the effect of ${open[0]![0]}, because its idempotency key expires: then skip that step, or retry from it to run its undo first)`
}

/** Matches the messages of `Headers`, `node:http` and `service.fetch`. */
const isHeaderError = (error: object): boolean => /ByteString|header|ASCII/i.test(errorText(error))

const withSuffix = (key: string, suffix: string): string =>
  key.endsWith(suffix) ? key : fitKey(key, limits.idempotencyKeyCharactersMax - suffix.length) + suffix
