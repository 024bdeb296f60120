import { availableParallelism } from 'node:os'
import { extname } from 'node:path'
import type { Cell, CellRequest } from '../../proof/guarantees/decide-cell.ts'
import { kinds } from '../../proof/guarantees/kinds.ts'
import { levelNames } from '../../proof/guarantees/levels.ts'
import { runOnThreads } from '../../proof/threads/run-on-threads.ts'

/** The worker is a `.ts` file in the repository, and a `.js` file in the published package. */
const worker = new URL(`./guarantee-worker${extname(import.meta.url)}`, import.meta.url)

interface MeasureOptions {
  readonly seeds: number
  readonly signal: AbortSignal
  readonly onProgress: (done: number, all: number) => void
}

/**
 * Simulates every kind of keyspace with every workload, on all cores. Returns the cells of the guarantees table, row by
 * row.
 */
export async function measureGuarantees({
  seeds,
  signal,
  onProgress,
}: MeasureOptions): Promise<readonly Cell[]> {
  const questions = levelNames.flatMap((level) => kinds.map((kind) => ({ kind, level, seeds })))
  const cells: Cell[] = []
  let asked = 0
  await runOnThreads<CellRequest, Cell>(worker, {
    threads: availableParallelism(),
    next: () => questions[asked++],
    onAnswer(cell) {
      cells.push(cell)
      onProgress(cells.length, questions.length)
      return true
    },
    signal,
  })
  return questions.flatMap(({ kind, level }) =>
    cells.filter((cell) => cell.kind === kind.name && cell.level === level),
  )
}
