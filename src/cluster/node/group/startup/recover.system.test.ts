import { join } from 'node:path'
import { setImmediate as nextIteration } from 'node:timers/promises'
import { promisify } from 'node:util'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, onTestFinished, test, vi } from 'vitest'
import { temporaryDirectory } from '../../../../../test/support/temporary-directory.ts'
import { utf8 } from '../../../../foundation/bytes.ts'
import { nodeId } from '../../../../foundation/ids.ts'
import { NodeFile } from '../../../../runtime/node/disk/node-file.ts'
import { createNodeRuntime } from '../../../../runtime/node/node-runtime.ts'
import { openLmdbTables } from '../../../storage/table/lmdb/lmdb-table-store.ts'
import { tcpFraming } from '../../../wire/frame/tcp-framing.ts'
import { embeddedStore } from '../../host/embedded-store.ts'
import { openNode } from '../../host/node.ts'
import type { NodeOptions } from '../../options/node-options.ts'
import { stateMachineBounds } from '../../state-machine/state-machine.ts'

const SELF = nodeId(1)
const VALUE_BYTES = 32 << 10
const SEGMENT_BYTES = 256 << 10

setFlagsFromString('--expose-gc')
const collectGarbage: () => void = runInNewContext('gc')

async function startNode(directory: string, storage: NodeOptions['storage']) {
  const runtime = await createNodeRuntime({ directory, network: { framing: tcpFraming, clusterId: 'one' } })
  const node = await promisify(openNode)(runtime, {
    clusterId: 'one',
    nodeId: SELF,
    members: [{ node: SELF, address: '' }],
    initialize: true,
    storage: { segmentBytes: SEGMENT_BYTES, ...storage },
    openTables: (done) =>
      openLmdbTables({ directory: join(directory, 'tables'), abort: runtime.abort }, done),
  })
  const store = embeddedStore(runtime, node!)
  return {
    write: () => store.put(utf8('a'), new Uint8Array(VALUE_BYTES), { timeoutMs: 60_000 }),
    async [Symbol.asyncDispose]() {
      await store.close()
      await new Promise<void>((resolve) => node!.close(resolve))
      await runtime.close()
    },
  }
}

/** Tracks the large buffers that are read from files, without keeping them alive as a spy would. */
function trackReads(): WeakRef<ArrayBufferLike>[] {
  const buffers: WeakRef<ArrayBufferLike>[] = []
  const { read } = NodeFile.prototype
  onTestFinished(() => void (NodeFile.prototype.read = read))
  NodeFile.prototype.read = function (offsetBytes, lengthBytes, done) {
    read.call(this, offsetBytes, lengthBytes, (error, bytes) => {
      if (bytes.length > VALUE_BYTES) buffers.push(new WeakRef(bytes.buffer))
      done(error, bytes)
    })
  }
  return buffers
}

test('a node releases the segments that it read at its start, once their entries are compacted', async () => {
  const directory = temporaryDirectory('recover')
  {
    await using first = await startNode(directory, {})
    for (let i = 0; i < 16; i++) await first.write()
  }
  const buffers = trackReads()
  // Neither the log nor the change feed keeps old entries.
  const stateMachine = { ...stateMachineBounds, feed: { ...stateMachineBounds.feed, bytesMax: VALUE_BYTES } }
  await using second = await startNode(directory, { flushBytesMax: 1, logKeepBytes: 0, stateMachine })
  const segments = [...buffers]
  expect(segments.length).toBeGreaterThan(1)
  await vi.waitFor(
    async () => {
      await second.write()
      await nextIteration()
      collectGarbage()
      expect(segments.filter((segment) => segment.deref() !== undefined).length).toBe(0)
    },
    { timeout: 60_000 },
  )
})
