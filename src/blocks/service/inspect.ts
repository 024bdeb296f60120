import { text, utf8 } from '../../foundation/bytes.ts'
import type { KeyValueStore, RangeOptions, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { listNames } from '../core/rows/list-names.ts'
import { BREAKERS, type BreakerChange } from './breaker-rows.ts'
import { RECORDS, readRecords } from './instance-records.ts'
import { type Instance, instancesRange, readInstance, SERVICES, withoutCredentials } from './service-rows.ts'

export interface ServiceSummary {
  readonly name: string
  readonly instances: readonly Instance[]
  /** If the service is down, its last instances. See `downServices`. */
  readonly down: readonly Instance[]
  /** The circuit breakers that are not closed. */
  readonly breakers: readonly BreakerChange[]
}

/** The names of the services that have a registered instance. */
export const serviceNames = (store: KeyValueStore, options?: ReadOptions): AsyncIterable<string> =>
  listNames(store, SERVICES, options)

/**
 * The services that are down, with their last instances. A service is down if no instance is registered, and the last
 * one ended without deregistering.
 */
export async function downServices(
  store: KeyValueStore,
  options: ReadOptions,
): Promise<ReadonlyMap<string, readonly Instance[]>> {
  const down = new Map<string, readonly Instance[]>()
  for await (const name of listNames(store, RECORDS, options)) {
    let isRegistered = false
    for await (const _ of store.range(instancesRange(name), { ...options, limit: 1 })) isRegistered = true
    const last = isRegistered ? [] : await readRecords(store, name, options)
    if (last.length > 0) down.set(name, last)
  }
  return down
}

/**
 * Lists services, and functions wrapped with `guard`, in name order. An entry is listed only if it has a registered
 * instance, is down, or has an open or half-open circuit breaker.
 */
export async function* listServices(
  store: KeyValueStore,
  options: ReadOptions,
): AsyncGenerator<ServiceSummary> {
  const allDown = await downServices(store, options)
  const names = new Set(allDown.keys())
  for (const prefix of [SERVICES, BREAKERS]) {
    for await (const name of listNames(store, prefix, options)) names.add(name)
  }
  for (const name of [...names].sort()) {
    const instances: Instance[] = []
    for await (const { key, value } of store.range(instancesRange(name), options))
      instances.push(readInstance(key, value))
    const breakers: BreakerChange[] = []
    for await (const breaker of listBreakers(store, options, name))
      if (breaker.state !== 'closed') breakers.push(breaker)
    const down = instances.length === 0 ? (allDown.get(name) ?? []) : []
    if (instances.length + down.length + breakers.length > 0) yield { name, instances, down, breakers }
  }
}

/** The total number of instances of all services. */
export async function countInstances(store: KeyValueStore, options: RangeOptions): Promise<number> {
  let count = 0
  for await (const _ of store.range(prefixRange(utf8(SERVICES)), options)) count++
  return count
}

/** The last reported state of every circuit breaker, or only of the breakers of `service`. */
export async function* listBreakers(
  store: KeyValueStore,
  options: RangeOptions,
  service?: string,
): AsyncGenerator<BreakerChange> {
  const prefix = service === undefined ? BREAKERS : `${BREAKERS}${service}\0`
  for await (const { value } of store.range(prefixRange(utf8(prefix)), options)) yield decodeBreaker(value)
}

/** The state changes of all circuit breakers from now on. */
export async function* watchBreakers(
  store: KeyValueStore,
  signal: AbortSignal,
): AsyncGenerator<BreakerChange> {
  // A renewal writes the same value again.
  const values = new Map<string, string>()
  for await (const change of store.watch(prefixRange(utf8(BREAKERS)), { signal })) {
    const key = text(change.key)
    if (change.kind !== 'put') values.delete(key)
    else if (values.get(key) !== text(change.value)) {
      values.set(key, text(change.value))
      yield decodeBreaker(change.value)
    }
  }
}

function decodeBreaker(value: Uint8Array): BreakerChange {
  const change = JSON.parse(text(value)) as BreakerChange
  return change.url === undefined ? change : { ...change, url: withoutCredentials(change.url) }
}

export const breakerName = ({ service, route, url }: BreakerChange): string =>
  url === undefined ? `guard ${service}` : `${route} at ${url}`
