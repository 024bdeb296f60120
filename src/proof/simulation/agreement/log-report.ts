import type { AgreementOptions, AgreementReport, AgreementStudy, DecisionCost } from './agreement-report.ts'
import { type LogFault, type LogProtocol, type LogRun, logFaults, messageMs, runLog } from './run-log.ts'

/** Measures the cost of a replicated log under one protocol, and checks that its nodes agree. */
export class LogStudy<Message extends object, Saved> implements AgreementStudy {
  readonly #make: () => LogProtocol<Message, Saved>
  readonly #nodes: number
  readonly #liars: number
  readonly #faults: readonly LogFault[]
  readonly #runs: LogRun[] = []

  /** `make` creates the protocol under study. It is called again for each seed, so that runs share no state. */
  constructor(make: () => LogProtocol<Message, Saved>, { nodes, liars, without }: AgreementOptions) {
    this.#make = make
    this.#nodes = nodes
    this.#liars = liars
    const leftOut = new Set(without.map((kind) => faultOf[kind]))
    const isWhole = leftOut.size === 0 || (leftOut.size === 1 && leftOut.has(undefined))
    this.#faults = logFaults.map((fault) =>
      leftOut.has(fault) || (fault === 'all of these' && !isWhole) ? 'none' : fault,
    )
  }

  run(seed: number): void {
    this.#runs.push(runLog(this.#make(), this.#of(seed)))
  }

  draw(seed: number): string {
    let picture = ''
    runLog(this.#make(), { ...this.#of(seed), onShown: (world) => (picture = world.picture()) })
    return picture
  }

  report(): AgreementReport {
    const runs = this.#runs
    const disagreed = runs.filter(isDisagreed)
    const unfinished = runs.filter((run) => !run.isComplete)
    const broken = runs.filter((run) => run.broken !== undefined && !isDisagreed(run))
    return {
      broken: broken.map(({ seed }) => seed),
      disagreed: disagreed.map(({ seed }) => seed),
      unfinished: unfinished.map(({ seed }) => seed),
      table: logFaults.flatMap((fault) => countRuns(runs, fault)),
      verdict: [
        ...this.#liarsTold(),
        ...price(runs),
        ...judge(disagreed[0], unfinished[0]),
        conclusion(disagreed.length, unfinished.length),
        ...broken
          .slice(0, disagreed.length > 0 ? 0 : 1)
          .map(
            (run) => `Invariants were violated in ${count(broken.length)}. Seed ${run.seed}: ${run.broken}.`,
          ),
      ],
      shown: (disagreed[0] ?? broken[0] ?? unfinished[0] ?? runs.find(isCalm) ?? runs[0]!).seed,
    }
  }

  /**
   * Returns the cost of deciding one value in runs without faults, and the longest decision latency in runs with
   * crashes and with partitions.
   */
  price(): DecisionCost {
    const calm = this.#runs.filter(isCalm)
    const each = (count: (run: LogRun) => number) =>
      calm.reduce((total, run) => total + count(run), 0) /
      Math.max(
        1,
        calm.reduce((total, run) => total + run.decisions, 0),
      )
    const slowestMs = (fault: LogFault) =>
      sortedWaits(this.#runs.filter((run) => run.fault === fault)).at(-1) ?? 0
    return {
      inARow: Math.round(median(sortedWaits(calm)) / messageMs),
      messages: each((run) => run.messages),
      bytes: each((run) => run.bytes),
      crashMs: slowestMs('nodes die'),
      cutMs: slowestMs('network splits'),
    }
  }

  #liarsTold(): string[] {
    if (this.#liars === 0) return []
    const harmless = this.#make().byzantineNodesMax(this.#nodes)
    return [
      `${this.#liars} of ${this.#nodes} nodes were Byzantine. This protocol tolerates ${harmless === 0 ? 'none' : `at most ${harmless}`}.`,
    ]
  }

  #of(seed: number) {
    return { seed, nodes: this.#nodes, liars: this.#liars, fault: this.#faults[seed % this.#faults.length]! }
  }
}

const faultOf: Readonly<Record<string, LogFault>> = {
  crash: 'nodes die',
  partition: 'network splits',
  loss: 'messages get lost',
}

const isCalm = ({ fault }: LogRun) => fault === 'none'
const isDisagreed = ({ disagreement }: LogRun) => disagreement !== undefined

function countRuns(runs: readonly LogRun[], fault: LogFault): AgreementReport['table'] {
  const those = runs.filter((run) => run.fault === fault)
  if (those.length === 0) return []
  const sum = (count: (run: LogRun) => number) => those.reduce((total, run) => total + count(run), 0)
  const decisions = sum((run) => run.decisions)
  const waitsMs = sortedWaits(those)
  return [
    {
      fault,
      seeds: those.length,
      disagreed: those.filter(isDisagreed).length,
      decisions,
      'messages each': (sum((run) => run.messages) / Math.max(1, decisions)).toFixed(1),
      'median ms': Math.round(median(waitsMs)),
      'slowest ms': Math.round(waitsMs.at(-1) ?? 0),
      ...(those[0]!.leaderlessMs !== undefined && {
        'no leader ms': Math.round(sum((run) => run.leaderlessMs!) / those.length),
      }),
    },
  ]
}

/**
 * Reports how many message delays a decision takes without faults. Every simulated message has the same delay, so this
 * is the median decision latency divided by that delay.
 */
function price(runs: readonly LogRun[]): string[] {
  const calm = runs.filter((run) => isCalm(run) && run.isComplete && !isDisagreed(run))
  if (calm.length === 0) return []
  const rounds = Math.round(median(sortedWaits(calm)) / messageMs)
  return [`Without faults, a value was decided after ${rounds} message delays.`]
}

const sortedWaits = (runs: readonly LogRun[]) => runs.flatMap((run) => run.waitsMs).sort((a, b) => a - b)
const median = (sorted: readonly number[]) => sorted[sorted.length >>> 1] ?? 0

function judge(disagreed: LogRun | undefined, unfinished: LogRun | undefined): string[] {
  const found: string[] = []
  if (disagreed?.disagreement !== undefined) {
    const { place, first, second } = disagreed.disagreement
    const said = ({ node, value, atMs }: typeof first) =>
      `node ${node} decided ${JSON.stringify(value)} at ${Math.round(atMs)} ms`
    found.push(`Seed ${disagreed.seed}: for log slot ${place}, ${said(first)}, and ${said(second)}.`)
  }
  if (unfinished !== undefined) {
    found.push(`Seed ${unfinished.seed}: some nodes still lacked values 20 seconds after the last fault.`)
  }
  return found
}

function conclusion(disagreed: number, unfinished: number): string {
  const agreed = disagreed > 0 ? `Nodes disagreed in ${count(disagreed)}` : 'Nodes never disagreed'
  const finished = unfinished > 0 ? `values were missing in ${count(unfinished)}` : 'every value was decided'
  return disagreed > 0 && unfinished === 0 ? `${agreed}.` : `${agreed}, and ${finished}.`
}

const count = (seeds: number) => (seeds === 1 ? '1 seed' : `${seeds} seeds`)
