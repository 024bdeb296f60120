import type { Dure } from '../../app/dure.ts'
import type { BreakerChange } from '../../blocks/service/breaker-rows.ts'
import { breakerName, watchBreakers } from '../../blocks/service/inspect.ts'
import { DureError } from '../../foundation/errors.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { pause } from '../pause.ts'
import { CallMeter, type CallStatistics } from './call-meter.ts'
import { CALM_MS, type ChaosPlan, type PlannedFault, plannedFaults } from './chaos-plan.ts'
import { encode, faultKey, readVictim, type ServiceFault, VICTIMS, type Victim } from './fault-rows.ts'
import { isResponding } from './is-responding.ts'
import { type Checked, runCheck } from './run-check.ts'

const POLL_MS = 100
/** TTL of a fault request, so that one that was not picked up in time cannot take effect later. */
const FAULT_MS = 5_000
const RECOVERY_MS_MAX = 120_000
/**
 * The longest wait for callers' circuit breakers to close after a fault. A limit is needed because a caller that has
 * stopped calling never closes its breaker.
 */
const CLOSING_MS_MAX = 20_000
const BEFORE_MS_MAX = 10_000

/** A fault and its effects. */
export interface FaultReport {
  readonly at: Date
  readonly victim: Victim
  readonly fault: ServiceFault
  /** Time until the service was healthy again. Undefined if it did not recover within two minutes. */
  readonly recoveredMs: number | undefined
  /** State changes of the callers' circuit breakers during the fault. */
  readonly breakers: readonly (BreakerChange & { readonly afterMs: number })[]
  /**
   * What a caller of the service observed in three periods: just before the fault, from the fault until recovery, and
   * just after recovery.
   */
  readonly seen: {
    readonly before?: CallStatistics
    readonly during?: CallStatistics
    readonly after?: CallStatistics
  }
  /** The result of the user's `--check` command after the fault. Undefined if there is no such command. */
  readonly checked: Checked | undefined
}

export const isPassed = ({ recoveredMs, checked }: FaultReport): boolean =>
  recoveredMs !== undefined && checked?.isValid !== false

/** A service just before a fault. */
interface Baseline {
  readonly instanceCount: number
  readonly victimIds: ReadonlySet<string>
}

/** Injects a fault into one process at a time, and waits for recovery before the next fault. */
export class Monkey {
  readonly #dure: Dure
  readonly #plan: ChaosPlan
  #breakers: { readonly change: BreakerChange; readonly atMs: number }[] = []
  #lastRecoveryMs = Number.NEGATIVE_INFINITY

  constructor(dure: Dure, plan: ChaosPlan) {
    this.#dure = dure
    this.#plan = plan
  }

  /** The processes of the target services that currently allow faults. */
  async victims(): Promise<readonly Victim[]> {
    const found: Victim[] = []
    for await (const { value } of this.#dure.store.range(prefixRange(new TextEncoder().encode(VICTIMS)))) {
      const victim = readVictim(value)
      if (this.#plan.services.includes(victim.service)) found.push(victim)
    }
    // Process ids are random, so sort by service name first. The same seed then selects the same services in every run.
    return found.sort((a, b) => a.service.localeCompare(b.service) || a.id.localeCompare(b.id))
  }

  async *run(signal: AbortSignal): AsyncGenerator<FaultReport> {
    const ended = new AbortController()
    const meter = new CallMeter(this.#dure, this.#plan.services)
    const listening = this.#listen(AbortSignal.any([signal, ended.signal]))
    const { forMs, now } = this.#plan
    try {
      if (now) await pause(CALM_MS, signal)
      let waitedMs = 0
      let faultsMs = 0
      for (const planned of plannedFaults(this.#plan)) {
        if (planned.afterMs + faultsMs > forMs) break
        await pause(planned.afterMs - waitedMs, signal)
        if (signal.aborted) return
        waitedMs = planned.afterMs
        const beganMs = performance.now()
        const report = await this.#inject(planned, meter, signal)
        if (report !== undefined) yield report
        // Stop if the service did not recover from this fault, or the data check failed. More faults would hide the
        // cause, and could take down the last instances.
        if (report !== undefined && !isPassed(report)) return
        faultsMs += performance.now() - beganMs
      }
      await pause(Math.max(0, forMs - waitedMs - faultsMs), signal)
    } finally {
      ended.abort()
      await Promise.all([listening, meter.close()])
    }
  }

  async #inject(
    { fault, place }: PlannedFault,
    meter: CallMeter,
    signal: AbortSignal,
  ): Promise<FaultReport | undefined> {
    const registered = await this.victims()
    const victims = registered.filter(({ isRunning }) => isRunning)
    if (victims.length === 0) return undefined
    const victim = victims[Math.floor(place * victims.length)]!
    if (victim.canPause === false && fault.kind !== 'kill') {
      const problem = `${victim.service} runs on Windows, which cannot pause a process`
      throw new DureError(
        'unsupported',
        `cannot inject ${fault.kind}, because ${problem}: omit --pause and --slow-ms`,
      )
    }
    const baseline: Baseline = {
      instanceCount: (await this.#urlsOf(victim.service)).length,
      victimIds: new Set(registered.map(({ id }) => id)),
    }
    this.#breakers = []
    const at = new Date()
    const beganMs = performance.now()
    await this.#dure.store.put(faultKey(victim), encode(fault), { ttlMs: FAULT_MS })
    const endsMs = beganMs + (fault.kind === 'kill' ? 0 : fault.forMs)
    let recoveredMs: number | undefined
    while (!signal.aborted && performance.now() - beganMs < RECOVERY_MS_MAX) {
      if (performance.now() >= endsMs && (await this.#isHealthy(victim, fault, baseline, signal))) {
        recoveredMs = performance.now() - beganMs
        break
      }
      await pause(POLL_MS, signal)
    }
    const wellMs = performance.now()
    const calmSinceMs = Math.max(beganMs - BEFORE_MS_MAX, this.#lastRecoveryMs)
    this.#lastRecoveryMs = wellMs
    await pause(CALM_MS, signal)
    await this.#untilBreakersClose(victim.service, signal)
    const seen = (fromMs: number, toMs: number) => meter.between(victim.service, fromMs, toMs)
    const [before, during, after] = [
      await seen(calmSinceMs, beganMs),
      await seen(beganMs, wellMs),
      await seen(wellMs, wellMs + CALM_MS),
    ]
    const { check } = this.#plan
    const checked = check === undefined || signal.aborted ? undefined : await runCheck(check, signal)
    // Return no report if the run was interrupted, because the measurements are incomplete.
    if (signal.aborted) return undefined
    const breakers = this.#breakers.map(({ change, atMs }) => ({ ...change, afterMs: atMs - beganMs }))
    return {
      at,
      victim,
      fault,
      recoveredMs,
      breakers,
      checked,
      seen: { ...(before && { before }), ...(during && { during }), ...(after && { after }) },
    }
  }

  /**
   * Whether the victim or a replacement is running, the service has as many instances as before the fault, and all of
   * them respond.
   */
  async #isHealthy(
    { service, id, starts }: Victim,
    fault: ServiceFault,
    { instanceCount, victimIds }: Baseline,
    signal: AbortSignal,
  ): Promise<boolean> {
    const running = (await this.victims()).filter((each) => each.service === service && each.isRunning)
    // After a `kill`, wait until the program has been restarted: the old process keeps responding until the signal
    // reaches it.
    const isBack = running.some((each) => each.id === id && (fault.kind !== 'kill' || each.starts !== starts))
    // If `dure service run` itself is restarted, it registers under a new id.
    const isReplaced = running.some((each) => !victimIds.has(each.id))
    const urls = await this.#urlsOf(service)
    if (!(isBack || isReplaced) || urls.length < instanceCount) return false
    const responses = await Promise.all(urls.map((url) => isResponding(url, signal)))
    return responses.every((isHealthy) => isHealthy)
  }

  /** A process that was killed earlier stays registered for some seconds, beside its successor at the same URL. */
  async #urlsOf(service: string): Promise<readonly string[]> {
    const instances = await this.#dure.service(service).instances()
    return [...new Set(instances.map(({ url }) => url))]
  }

  /**
   * Waits until the callers' circuit breakers for `service` have closed, which happens some seconds after the service
   * recovers. The fault's report then includes those state changes.
   */
  async #untilBreakersClose(service: string, signal: AbortSignal): Promise<void> {
    const untilMs = performance.now() + CLOSING_MS_MAX
    while (!signal.aborted && performance.now() < untilMs) {
      // Also wait for the breakers of `guard` functions. They report no URL, so there is no way to tell whether they
      // protect calls to this service.
      const changes = this.#breakers
        .map(({ change }) => change)
        .filter((each) => each.service === service || each.url === undefined)
      const states = new Map(changes.map((each) => [`${each.by} ${breakerName(each)}`, each.state]))
      if ([...states.values()].every((state) => state === 'closed')) return
      await pause(POLL_MS, signal)
    }
  }

  async #listen(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        for await (const change of watchBreakers(this.#dure.store, signal))
          this.#breakers.push({ change, atMs: performance.now() })
      } catch {
        await pause(POLL_MS, signal)
      }
    }
  }
}
