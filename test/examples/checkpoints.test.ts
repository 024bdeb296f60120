import { buffer } from 'node:stream/consumers'
import { expect, test } from 'vitest'
import { Checkpoints } from '../../examples/checkpoints/checkpoints.ts'
import { testCluster } from '../../src/entries/testing.ts'

const chunks = Array.from({ length: 6 }, (_, i) => Buffer.alloc(1_000, i))

function* untilTheCrash(): Iterable<Uint8Array> {
  yield* chunks.slice(0, 4)
  throw new Error('crashed')
}

test.for([1, 2, 3])(
  'a save is resumed after its writer and node %i crashed',
  async (node, { onTestFailed }) => {
    await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
    const first = await Checkpoints.open(await cluster.open())
    const second = await Checkpoints.open(await cluster.open())
    await expect(first.save('epoch-7', untilTheCrash())).rejects.toThrow('crashed')
    await cluster.kill(node)
    await expect(second.load('epoch-7')).rejects.toThrow('no complete checkpoint')
    expect(await second.save('epoch-7', chunks)).toEqual({ skipped: 4, sent: 2 })
    // The restarted node catches up, after which another node may be stopped.
    await cluster.start(node)
    await cluster.sleep(5_000)
    await cluster.kill((node % 3) + 1)
    expect((await buffer(await second.load('epoch-7'))).equals(Buffer.concat(chunks))).toBe(true)
  },
)
