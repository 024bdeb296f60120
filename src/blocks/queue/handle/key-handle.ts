import { checkOptions, type Misplaced } from '../../../foundation/check-names.ts'
import { described } from '../../../foundation/text/described.ts'
import { countRange } from '../../../ports/key-value/count-rows.ts'
import type { CallOptions, ReadOptions } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { callNames } from '../../../ports/key-value/names.ts'
import { validateCallOptions } from '../../../ports/key-value/validation.ts'
import { inFlight } from '../../core/monitor.ts'
import { readPages } from '../../core/rows/read-pages.ts'
import type { QueueRef } from '../job-rows.ts'
import { controlRange, decodeControl, type KeyControl, readControls } from '../keys/control-rows.ts'
import { groupKey, hashOf, Section } from '../keys/group-rows.ts'
import { checkPerKey, keyOf, type PerKey } from '../keys/key-limits.ts'
import { changeKey, type KeyScope } from './change-key.ts'

const PAGE_ROWS = 256

export interface KeyState extends KeyControl {
  /** The number of the key's waiting and delayed jobs. For a saga, the number of its runs that are due and not running. */
  readonly backlog: number
}

/**
 * One key of a queue or a saga, such as a tenant. Its limits and its pause are stored, and apply to all workers.
 *
 * ```ts
 * await hooks.key('acme').setLimits({ concurrency: 10, perSecond: 50 })
 * await hooks.key('globex').pause()
 * ```
 *
 * Guarantee: once a change has resolved, no job of the key is claimed against it. Jobs that are running finish.
 */
export class KeyHandle {
  readonly key: string
  readonly #scope: KeyScope

  constructor(scope: KeyScope, key: string) {
    if (key === undefined || key === '')
      refuseArgument(`key is ${described(key)}`, 'name a key, such as a tenant')
    this.key = keyOf({}, undefined, key)!
    this.#scope = scope
  }

  /** Replaces `perKey` for this key, so a limit that is left out no longer applies to it. `{}` restores `perKey`. */
  async setLimits(limits: PerKey, options?: CallOptions): Promise<void> {
    if (typeof limits !== 'object' || limits === null || Array.isArray(limits))
      refuseArgument(
        `the limits are ${described(limits)}`,
        'pass an object such as { concurrency: 10 }, or {} to restore perKey',
      )
    const own = checkPerKey('limits', limits)
    await this.#change('key.setLimits', { limits: own }, options)
  }

  /** Stops workers from claiming this key's jobs until `resume`. Jobs can still be added, and keep their order. */
  async pause(options?: CallOptions): Promise<void> {
    await this.#change('key.pause', { isPaused: true }, options)
  }

  /** Lets workers claim this key's jobs again. Its limits stay. */
  async resume(options?: CallOptions): Promise<void> {
    await this.#change('key.resume', { isPaused: false }, options)
  }

  /** Reads the key's limits and its pause, and counts its backlog. */
  async state(options?: CallOptions): Promise<KeyState> {
    return readKeyState(this.#scope, this.key, checkCall('key.state', options))
  }

  async #change(
    name: string,
    change: Parameters<typeof changeKey>[2],
    options: CallOptions | undefined,
  ): Promise<void> {
    const { context } = this.#scope
    const call = checkCall(name, options)
    await inFlight(context, name, changeKey(this.#scope, this.key, change, call))
  }
}

export async function readKeyState(scope: KeyScope, key: string, options: ReadOptions): Promise<KeyState> {
  const hash = hashOf(key)
  const [[control], backlog] = await Promise.all([
    readControls(scope.context.store, scope.queue, [hash], options),
    scope.countBacklog(hash, options),
  ])
  return { key, limits: { ...control!.limits }, isPaused: control!.isPaused, backlog }
}

/** Lists the keys that have limits of their own, or are paused, in no particular order. */
export async function* listKeys(
  { context, queue }: Pick<KeyScope, 'context' | 'queue'>,
  options?: CallOptions,
): AsyncGenerator<KeyControl> {
  const call = checkCall('keys', options)
  for await (const page of readPages(context.store, controlRange(queue), { ...call, limit: PAGE_ROWS }))
    yield* page.map(decodeControl)
}

export const keyScopeOf = ({ context, queue }: QueueRef): KeyScope => ({
  context,
  queue,
  where: `queue ${queue}`,
  queues: async () => [queue],
  countBacklog: (hash, options) =>
    countRange(
      context.store,
      { from: groupKey(queue, hash, Section.retriesWithSlot), to: groupKey(queue, hash, '\x7f') },
      options,
    ),
})

export function checkCall(call: string, options: CallOptions = {}, misplaced?: Misplaced): CallOptions {
  checkOptions(call, options, callNames, misplaced)
  const { signal, timeoutMs } = options
  validateCallOptions({ signal, timeoutMs })
  return { signal, timeoutMs }
}
