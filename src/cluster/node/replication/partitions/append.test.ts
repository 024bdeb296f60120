import { expect, test } from 'vitest'
import { utf8 } from '../../../../foundation/bytes.ts'
import { numberedKey } from '../../../../ports/key-value/numbered-key.ts'
import { SimulatedTestCluster } from '../../../../proof/clusters/simulated/simulated-test-cluster.ts'

test('what is appended is found under its number, also after a split, or the append is refused', async () => {
  const cluster = new SimulatedTestCluster(1, 7)
  const dure = await cluster.open()
  await dure.createKeyspace('apart', { split: 'ring', partitions: 2 })
  await dure.createKeyspace('together', { split: 'ring', partitions: 2, until: '/' })
  const append = (name: string) =>
    dure.store.commit({ operations: [{ kind: 'append', key: utf8(name), value: utf8('1') }] })
  await expect(append('apart\0a/log')).rejects.toMatchObject({ code: 'unsupported', outcome: 'failed' })
  const logs = Array.from({ length: 8 }, (_, i) => `together\0${i}/log`)
  for (const log of logs) expect(await append(log)).toMatchObject({ numbers: [1] })
  for (const partition of [3, 4]) await dure.splitKeyspace('together', { partition })
  for (const log of logs) {
    expect(await append(log)).toMatchObject({ numbers: [2] })
    for (const number of [1, 2])
      expect((await dure.store.get(numberedKey(utf8(log), number))).exists).toBe(true)
  }
  await dure.close()
})
