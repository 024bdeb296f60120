import type { AgreementOptions, AgreementReport, AgreementStudy, DecisionCost } from './agreement-report.ts'
import {
  type CommitFault,
  type CommitRun,
  type CommitRunOptions,
  commitFaults,
  faultLastsMs,
  runCommit,
} from './run-commit.ts'

/** Studies two- or three-phase commit, with one fault per transaction. */
export class CommitStudy implements AgreementStudy {
  readonly #phases: 2 | 3
  readonly #options: AgreementOptions
  readonly #runs: CommitRun[] = []

  constructor(phases: 2 | 3, options: AgreementOptions) {
    this.#phases = phases
    this.#options = options
  }

  run(seed: number): void {
    this.#runs.push(runCommit(this.#of(seed)))
  }

  draw(seed: number): string {
    let picture = ''
    runCommit({ ...this.#of(seed), onStruck: (world) => (picture = world.picture()) })
    return picture
  }

  report(): AgreementReport {
    const runs = this.#runs
    return {
      disagreed: runs.filter(isDisagreed).map(({ seed }) => seed),
      unfinished: [],
      table: commitFaults.flatMap((fault) => countRuns(runs, fault)),
      verdict: [...commitFaults.flatMap((fault) => judge(runs, fault)), conclusion(runs)],
      shown: (runs.find(isDisagreed) ?? runs.find(isBlocked) ?? runs[0]!).seed,
    }
  }

  price(): DecisionCost {
    const calm = this.#runs.filter(({ fault, outcome }) => fault === 'none' && outcome === 'committed')
    const mean = (count: (run: CommitRun) => number) =>
      calm.reduce((total, run) => total + count(run), 0) / Math.max(1, calm.length)
    const longestMs = (isMeant: (fault: CommitFault) => boolean) =>
      Math.max(0, ...this.#runs.filter(({ fault }) => isMeant(fault)).map(({ tookMs }) => tookMs))
    return {
      inARow: mean((run) => run.kindsOfMessages),
      messages: mean((run) => run.messages),
      bytes: mean((run) => run.bytes),
      crashMs: longestMs((fault) => fault.endsWith('dies')),
      cutMs: longestMs((fault) => fault === 'network splits'),
    }
  }

  #of(seed: number): CommitRunOptions {
    const { nodes, without } = this.#options
    const fault = commitFaults[seed % commitFaults.length]!
    const isLeftOut = without.includes(fault === 'network splits' ? 'partition' : 'crash')
    return { seed, phases: this.#phases, nodes, fault: isLeftOut ? 'none' : fault }
  }
}

function countRuns(runs: readonly CommitRun[], fault: CommitFault): AgreementReport['table'] {
  const those = runs.filter((run) => run.fault === fault)
  if (those.length === 0) return []
  const count = (holds: (run: CommitRun) => boolean) => those.filter(holds).length
  return [
    {
      fault,
      seeds: those.length,
      committed: count(({ outcome }) => outcome === 'committed'),
      aborted: count(({ outcome }) => outcome === 'aborted'),
      disagreed: count(isDisagreed),
      blocked: count(isBlocked),
    },
  ]
}

const isDisagreed = ({ disagreement }: CommitRun) => disagreement !== undefined
const isBlocked = ({ blocked }: CommitRun) => blocked.length > 0

const whenFault: Readonly<Record<CommitFault, string>> = {
  none: 'no fault was injected',
  'coordinator dies': 'the coordinator crashed',
  'participant dies': 'a participant crashed',
  'network splits': 'the network was partitioned',
}

function judge(runs: readonly CommitRun[], fault: CommitFault): string[] {
  const those = runs.filter((run) => run.fault === fault)
  const found: string[] = []
  const disagreed = those.filter(isDisagreed)
  if (disagreed.length > 0) {
    const { seed, struckAtMs, disagreement } = disagreed[0]!
    const [first, second] = disagreement!
    found.push(
      `When ${whenFault[fault]}, nodes disagreed in ${disagreed.length} of ${those.length} seeds.`,
      `  Seed ${seed}: ${whenFault[fault]} at ${ms(struckAtMs)}, node ${first.node} ${first.decision} at ${ms(first.atMs)}, node ${second.node} ${second.decision} at ${ms(second.atMs)}.`,
    )
  }
  const blocked = those.filter(isBlocked)
  if (blocked.length > 0) {
    const { seed, struckAtMs, blocked: nodes } = blocked[0]!
    found.push(
      `When ${whenFault[fault]}, nodes that had voted yes were blocked in ${blocked.length} of ${those.length} seeds.`,
      `  Seed ${seed}: ${whenFault[fault]} at ${ms(struckAtMs)}, and ${nodes.length === 1 ? 'node' : 'nodes'} ${nodes.join(', ')} held all locks until the fault ended at ${ms(struckAtMs + faultLastsMs)}.`,
    )
  }
  return found
}

function conclusion(runs: readonly CommitRun[]): string {
  const agreed = runs.some(isDisagreed) ? 'Nodes disagreed' : 'Nodes never disagreed'
  return `${agreed}, and ${runs.some(isBlocked) ? 'some were blocked' : 'none was blocked'}.`
}

const ms = (value: number) => `${Math.round(value)} ms`
