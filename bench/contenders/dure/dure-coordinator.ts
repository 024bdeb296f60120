import { type OpenOptions, open } from '../../../src/app/open.ts'
import type { Coordinator } from '../coordinator.ts'

interface Account {
  readonly balance: number
}

/** The locks and transactions that applications use. */
export async function openDure(options: OpenOptions): Promise<Coordinator> {
  const dure = await open(options)
  const accounts = dure.keyspace<Account>('accounts')
  return {
    calls: {
      lock: (name) => dure.lock(name, () => {}),
      commit: (name) =>
        accounts.commit({
          operations: [
            { kind: 'put', key: `${name}/from`, value: { balance: 100 } },
            { kind: 'put', key: `${name}/to`, value: { balance: 100 } },
          ],
        }),
      transact: (name) =>
        dure.transact(async (tx) => {
          const [from, to] = await tx.get(accounts, [`${name}/from`, `${name}/to`])
          tx.put(accounts, `${name}/from`, { balance: (from.value?.balance ?? 0) - 1 })
          tx.put(accounts, `${name}/to`, { balance: (to.value?.balance ?? 0) + 1 })
        }),
    },
    close: () => dure.close(),
  }
}
