import { isDeepStrictEqual } from 'node:util'
import { expect, test } from 'vitest'
import { type Account, Bank, type Receipt, type Transfer, ways } from '../../examples/bank/bank.ts'
import { type TestCluster, testCluster } from '../../src/entries/testing.ts'

const OPENING_BALANCE = 100
const FAULTS_MIN = 4

/** Kills the leader, and isolates its successor. */
async function strike(cluster: TestCluster): Promise<void> {
  const leader = await cluster.leader()
  await cluster.kill(leader)
  await cluster.sleep(400)
  await cluster.start(leader)
  await cluster.partition([[await cluster.leader()]])
  await cluster.sleep(700)
  await cluster.heal()
}

/** Reads this node's local replica, without contacting the others. */
async function balancesOn(
  cluster: TestCluster,
  node: number,
): Promise<readonly (readonly [string, number])[]> {
  const dure = await cluster.open({ node })
  const accounts = dure.keyspace<Account>('accounts', { consistency: 'eventual' })
  const balances: [string, number][] = []
  for await (const { key, value } of accounts.list()) balances.push([key, value.balance])
  await dure.close()
  return balances
}

test.for(ways)(
  'with %s the balances stay correct while nodes are killed and partitioned',
  async (way, { onTestFailed }) => {
    await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
    const banks = await Promise.all([0, 1, 2].map(async () => new Bank(await cluster.open(), way)))
    const expected = new Map(['alice', 'bob', 'carol'].map((name) => [name, OPENING_BALANCE]))
    const names = [...expected.keys()]
    let faults = 0
    let moved = 0

    const send = async (transfer: Transfer, at: number): Promise<Receipt> => {
      const receipt = await banks[at % banks.length]!.transfer(transfer).catch(() => cluster.sleep(50))
      return receipt ?? send(transfer, at + 1)
    }
    const spend = async (customer: number): Promise<void> => {
      const from = names[customer]!
      for (let i = 0; i < 5 || faults < FAULTS_MIN; i++) {
        const to = names[(customer + 1 + (i % 2)) % names.length]!
        const transfer = { id: `${from}/${i}`, from, to, amount: 5 + customer + i }
        // The same transfer is sent to two processes.
        const [receipt, same] = await Promise.all([send(transfer, 0), send(transfer, 1)])
        expect(same).toEqual(receipt)
        await cluster.sleep(100)
        if (receipt.refused !== undefined) continue
        moved++
        expected.set(from, expected.get(from)! - transfer.amount)
        expected.set(to, expected.get(to)! + transfer.amount)
      }
    }

    await cluster.run(async () => {
      for (const name of names) await banks[0]!.openAccount(name, OPENING_BALANCE)
      const spent = Promise.all(names.map((_, customer) => spend(customer)))
      for (; faults < FAULTS_MIN; faults++) await strike(cluster)
      await spent
      expect(moved).toBeGreaterThan(10)
      for (const node of cluster.nodes) {
        let found = await balancesOn(cluster, node)
        for (let look = 0; look < 100 && !isDeepStrictEqual(found, [...expected]); look++) {
          await cluster.sleep(10)
          found = await balancesOn(cluster, node)
        }
        expect(found, `node ${node}`).toEqual([...expected])
      }
    })
  },
)
