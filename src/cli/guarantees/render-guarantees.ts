import { counted } from '../../foundation/text/counted.ts'
import { type Cell, UNPROMISED_RUNS } from '../../proof/guarantees/decide-cell.ts'
import { type KeyspaceKind, kinds } from '../../proof/guarantees/kinds.ts'
import { type LevelName, levelNames, levels } from '../../proof/guarantees/levels.ts'
import { FAULT_PHASE_MS } from '../../proof/guarantees/run-trial.ts'

/** Renders the simulation results as Markdown, which is also the last section of `docs/stores/guarantees.md`. */
export function renderGuarantees(cells: readonly Cell[], seeds: number): string {
  const cellOf = ({ name }: KeyspaceKind, level: LevelName): Cell =>
    cells.find((cell) => cell.kind === name && cell.level === level)!
  const matrix = table(
    ['workload', ...kinds.map(({ name }) => name)],
    levelNames.map((level) => [level, ...kinds.map((kind) => markOf(cellOf(kind, level)))]),
  )
  const columns = table(
    ['kind', 'after `dure keyspace create NAME`', 'the next stronger guarantee'],
    kinds.map((kind) => [
      kind.name,
      commandOf(kind),
      kind.breaks.map((level) => counterexampleOf(cellOf(kind, level))).join('; ') ||
        'nothing stronger is offered',
    ]),
  )
  const rows = table(
    ['workload', 'what its checker requires'],
    levelNames.map((level) => [level, levels[level].means]),
  )
  return `# What each kind of keyspace guarantees

\`dure guarantees\` generates these tables. It simulates every kind of keyspace with every key-value workload, under faults. Each kind must pass the checks of what it promises,
and fail or refuse the next stronger one.

${matrix}

- ✓ The kind promises it, and passed.
- ✗ The check found a counterexample.
- refused: a call of the workload failed with \`unsupported\`.
- ? The kind does not promise it, though ${UNPROMISED_RUNS} runs showed no counterexample. Do not rely on it.

## The kinds

${columns}

## The workloads

${rows}

Carts and additions use \`update\` on a set or a counter, and \`ifVersion\` elsewhere; carts with siblings use \`replaces\`. Blocks such as topics, jobs and sagas choose their own
keyspaces, so [their workloads](../internals/proof.md) have no row.

## The method

- A run is a simulated cluster of five nodes that crash, pause, lose messages and are partitioned for ${FAULT_PHASE_MS / 1_000} seconds. It counts as passed only if it had a crash, a partition and enough responses,
  and its load began in the first half of that time.
- Each ✓ stands for ${counted(seeds, 'such run')}, and each row uses different seeds. \`--seeds\` asks for more runs. \`--json\` gives the seed and the anomaly or refusal of each cell.
- The split keyspace stands for all [ways to split](partitions.md). Its watches keep the order of each key, and \`--by\` allows appends.
- For kinds in which a single node acknowledges a write, the simulation does not destroy disks.
- A [link](links.md) joins two clusters of three nodes, which are partitioned from each other a third of the time. No disk is destroyed, and members do not change. Each client stays with one cluster.
  Each cluster checks a comparison or a transaction only against its own data, so both clusters may accept conflicting ones. Their workloads therefore show ✗, not "refused".
`
}

const table = (head: readonly string[], rows: readonly (readonly string[])[]): string =>
  [head, head.map(() => '---'), ...rows].map((row) => `| ${row.join(' | ')} |`).join('\n')

function markOf({ outcome, isPromised, isExpected }: Cell): string {
  if (!isExpected) return `**${outcome}**`
  if (outcome === 'kept') return isPromised ? '✓' : '?'
  return outcome === 'broken' ? '✗' : outcome
}

function commandOf({ options, link }: KeyspaceKind): string {
  if (link !== undefined) return `instead: \`dure link create eu us --keyspace NAME --conflicts ${link}\``
  return options === undefined ? 'needs no command' : `\`${options}\``
}

function counterexampleOf({ level, outcome, seed, reason, isExpected }: Cell): string {
  if (!isExpected) return `${level}: **no counterexample was found**`
  return outcome === 'refused' ? `${level}: refused` : `${level}: \`${reason}\` in seed ${seed}`
}
