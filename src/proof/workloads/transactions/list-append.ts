import { checkTransactions } from '../../verify/transactions/check-transactions.ts'
import type { Workload } from '../workload.ts'
import { transactions, transactionsClient } from './transactions.ts'

/**
 * A workload of transactions on append-only lists. Each read reveals the order of all earlier appends to its key, so
 * most anomalies are detectable.
 */
export const listAppend: Workload = {
  name: 'list-append',
  description: 'transactions that append to lists and read them; they are strictly serializable',
  plan: ({ prefix }) => ({
    ...transactions('append'),
    atLeast: { txn: 20 },
    open: (worker) => transactionsClient(worker, prefix),
    check: (history, budget) =>
      checkTransactions(history, {
        workload: 'list-append',
        consistency: 'strict-serializable',
        ...(budget === undefined ? {} : { budget }),
      }),
  }),
}
