import { DureError } from '../../foundation/errors.ts'
import type { HistoryValue } from '../verify/history/event.ts'
import type { Request } from './generator/generator.ts'
import { Rows } from './rows.ts'
import type { Answer, WorkerContext, WorkloadClient } from './workload.ts'

/** Creates a stateless workload client, which handles every request with one function over the test run's rows. */
export function rowsClient(
  { store, runtime }: WorkerContext,
  prefix: string,
  invoke: (rows: Rows, request: Request) => Promise<Answer>,
): WorkloadClient {
  return {
    async invoke(request, { timeoutMs }) {
      try {
        return await invoke(new Rows(store, prefix, runtime, timeoutMs), request)
      } catch (error) {
        // Another client changed the row first, so this write certainly had no effect. Record it as a definite failure.
        if (error instanceof DureError && error.code === 'comparison-failed')
          return { type: 'fail', error: error.code }
        throw error
      }
    },
  }
}

export const ok = (value: Extract<Answer, { type: 'ok' }>['value']): Answer => ({ type: 'ok', value })
export const fail = (error: string): Answer => ({ type: 'fail', error })

/** A value with the version that the store returned. */
export const versioned = (value: HistoryValue, version: number): HistoryValue =>
  new Map<HistoryValue, HistoryValue>([
    ['value', value],
    ['version', version],
  ])
