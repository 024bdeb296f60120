import { expect, test } from 'vitest'
import { utf8 } from '../../../src/foundation/bytes.ts'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { connectEtcd } from './etcd-client.ts'
import { EtcdContender, findEtcd } from './etcd-contender.ts'
import { connectEtcdLocks } from './etcd-locks.ts'

const program = findEtcd()

test.skipIf(program === undefined)(
  'the etcd contender writes and reads at the leader, and continues after the leader is killed',
  async () => {
    await using cleanup = new AsyncDisposableStack()
    const directory = temporaryDirectory('bench-test')
    const contender = new EtcdContender({ program: program!, directory, connections: 1 })
    cleanup.defer(() => contender.stop())
    await contender.start()
    expect(contender.pids.length).toBe(3)

    const client = await connectEtcd(contender.target)
    const first = await client.put(utf8('a'), utf8('1'))
    expect(await client.put(utf8('a'), utf8('2'))).toBe(first + 1)
    expect(await client.get(utf8('a'))).toBe(true)
    expect(await client.get(utf8('b'))).toBe(false)
    await client.close()

    const clients = await Promise.all([1, 2, 3].map(() => connectEtcdLocks(contender.target)))
    // Acquiring a held lock waits; releasing a lost lock rejects.
    await Promise.all(clients.map(({ calls }) => calls.lock!('bill')))
    for (const { calls, close } of clients) {
      await calls.lock!('bill')
      await close()
    }

    const before = await contender.leader()
    const retrying = await contender.connectRetrying()
    cleanup.defer(() => retrying.close())
    contender.kill(before.node)
    await retrying.put(utf8('b'), utf8('3'), 30_000)
    const after = await contender.leader()
    expect(after.node).not.toBe(before.node)
    expect(after.term).toBeGreaterThan(before.term)
    expect(contender.pids.length).toBe(2)

    await contender.restart(before.node)
    await contender.caughtUp(before.node)
    expect(await contender.readFrom(before.node, utf8('b'))).toBe(true)
  },
)
