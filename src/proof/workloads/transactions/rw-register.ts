import { checkTransactions } from '../../verify/transactions/check-transactions.ts'
import type { Workload } from '../workload.ts'
import { transactions, transactionsClient } from './transactions.ts'

/**
 * A workload of transactions on registers that are overwritten, like most real data. A register read reveals less about
 * the order of writes than a list read, but this workload exercises other defects.
 */
export const rwRegister: Workload = {
  name: 'rw-register',
  description: 'transactions that write and read registers; they are strictly serializable',
  plan: ({ prefix }) => ({
    ...transactions('w'),
    atLeast: { txn: 20 },
    open: (worker) => transactionsClient(worker, prefix),
    check: (history, budget) =>
      checkTransactions(history, {
        workload: 'rw-register',
        consistency: 'strict-serializable',
        // Each key is linearizable, so the real-time order of writes gives their version order.
        linearizableKeys: true,
        ...(budget === undefined ? {} : { budget }),
      }),
  }),
}
