import { expect, test } from 'vitest'
import { utf8 } from '../../../foundation/bytes.ts'
import { byClient } from './testing/by-client.ts'
import { healAndVerify } from './testing/heal-and-verify.ts'
import { ScenarioCluster } from './testing/scenario-cluster.ts'

test('the final read detects an unrecorded key beside the health record', async () => {
  const cluster = new ScenarioCluster(1, { nodes: 3, zones: ['a', 'b', 'c'] })
  cluster.leader()
  cluster.becomeQuiet()
  await byClient(cluster, (store) => store.put(utf8('phantom'), utf8('1')))
  expect(() => healAndVerify(cluster)).toThrow('no client wrote phantom')
})
