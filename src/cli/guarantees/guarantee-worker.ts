import { parentPort } from 'node:worker_threads'
import { type CellRequest, decideCell } from '../../proof/guarantees/decide-cell.ts'

// Simulated clients get many errors, and the table shows no stack.
Error.stackTraceLimit = 0

// A thread of the pool: a question in, its cell out.
parentPort?.on('message', (question: CellRequest) => {
  void decideCell(question).then((cell) => parentPort?.postMessage(cell))
})
