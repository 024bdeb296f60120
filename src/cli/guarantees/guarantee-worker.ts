import { parentPort } from 'node:worker_threads'
import { type CellRequest, decideCell } from '../../proof/guarantees/decide-cell.ts'

// Skip stack traces: simulated clients create many errors, and the table never shows a stack.
Error.stackTraceLimit = 0

// Worker thread entry point: simulates the requested cell of the guarantees table, and posts the result.
parentPort?.on('message', (question: CellRequest) => {
  void decideCell(question).then((cell) => parentPort?.postMessage(cell))
})
