import { utf8 } from '../../foundation/bytes.ts'
import type { Comparison, KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { BackgroundTask } from '../core/background-task.ts'
import { type BlockContext, housekeepingTimers, pause } from '../core/block-context.ts'
import { encodeInstance, type Instance, instanceIdOf, instancesRange, readInstance } from './service-rows.ts'

export const RECORDS = '+instance\0'
/** How long a record outlives its last renewal, so that a service that never returns is forgotten. */
const TTL_MS = 24 * 60 * 60_000
const RENEWAL_MS = 60 * 60_000

const recordKey = (service: string, id: string): Uint8Array => utf8(`${RECORDS}${service}\0${id}`)
const recordsRange = (service: string) => prefixRange(recordKey(service, ''))

/** The recorded instances of a service. If none is registered, these have ended without deregistering. */
export async function readRecords(
  store: KeyValueStore,
  service: string,
  options?: ReadOptions,
): Promise<Instance[]> {
  const found: Instance[] = []
  for await (const { key, value } of store.range(recordsRange(service), options))
    found.push(readInstance(key, value))
  return found.sort((left, right) => left.since - right.since)
}

/**
 * Writes the records of one service. A record is a copy of an instance's row that is not on its lease, so it remains
 * after a crash. Only operators read it, so a failure is logged, and no method rejects.
 */
export class InstanceRecords {
  readonly #context: BlockContext
  readonly #service: string
  readonly #task: BackgroundTask

  constructor(context: BlockContext, service: string) {
    this.#context = context
    this.#service = service
    this.#task = new BackgroundTask(context, { where: `service ${service}`, action: 'record its instances' })
  }

  /** Records an instance in place of those that have ended. Resolves to the delay until this should be repeated. */
  write(instance: Instance): Promise<number> {
    return this.#attempt(async () => {
      const key = recordKey(this.#service, instance.id)
      await this.#context.store.put(key, encodeInstance(instance), { ttlMs: TTL_MS })
      await this.#removeEnded(instance.id)
    })
  }

  /** Writes the record after `delayMs`, and then keeps it from expiring until the signal fires. */
  async renew(instance: Instance, delayMs: number, signal: AbortSignal): Promise<void> {
    for (let waitMs = delayMs; ; waitMs = await this.write(instance)) {
      await pause(housekeepingTimers(this.#context.runtime, waitMs), waitMs, signal)
      if (signal.aborted) return
    }
  }

  /** Removes the record of an instance that is stopped on purpose, and the records of those that have ended. */
  async remove(id: string): Promise<void> {
    await this.#attempt(async () => {
      await this.#context.store.delete(recordKey(this.#service, id))
      await this.#removeEnded(id)
    })
  }

  async #removeEnded(ownId: string): Promise<void> {
    const { store } = this.#context
    const records = new Map<string, Comparison>()
    for await (const { key, version } of store.range(recordsRange(this.#service)))
      records.set(instanceIdOf(key), { key, version })
    records.delete(ownId)
    if (records.size === 0) return
    for await (const { key } of store.range(instancesRange(this.#service))) records.delete(instanceIdOf(key))
    // The version protects the record of an instance that had only lost its lease, and has just registered again.
    for (const { key, version } of records.values())
      await store.commit({ comparisons: [{ key, version }], operations: [{ kind: 'delete', key }] })
  }

  async #attempt(work: () => Promise<void>): Promise<number> {
    try {
      await work()
      this.#task.succeeded()
    } catch (error) {
      return this.#task.failed(error)
    }
    return RENEWAL_MS
  }
}
