import { join } from 'node:path'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../../test/support/temporary-directory.ts'
import { nodeId } from '../../../foundation/ids.ts'
import { createNodeRuntime } from '../../../runtime/node/node-runtime.ts'
import { readDirectory } from '../../storage/identity/read-directory.ts'
import { openLmdbTables } from '../../storage/table/lmdb/lmdb-table-store.ts'
import { tcpFraming } from '../../wire/frame/tcp-framing.ts'
import { PROTOCOL_VERSION_MIN } from '../../wire/protocol-version.ts'
import { openNode } from '../host/node.ts'
import { openDirectory } from '../host/open-directory.ts'

test('a directory with rows of a newer protocol version is refused, and its lock is released', async () => {
  const directory = temporaryDirectory('newer')
  const store = await openDirectory(directory)
  await store.put(Buffer.from('a'), Buffer.from('1'))
  await store.close()

  const runtime = await createNodeRuntime({ directory, network: { framing: tcpFraming, clusterId: '' } })
  const problem = await new Promise((resolve) =>
    readDirectory(runtime.disk, (_, identity) =>
      openNode(
        runtime,
        {
          clusterId: identity!.clusterId,
          nodeId: nodeId(1),
          members: [{ node: nodeId(1), address: '' }],
          initialize: false,
          protocolVersion: PROTOCOL_VERSION_MIN,
          openTables: (done) =>
            openLmdbTables({ directory: join(directory, 'tables'), abort: runtime.abort }, done),
        },
        resolve,
      ),
    ),
  )
  expect(problem).toMatchObject({
    code: 'data-directory',
    message: expect.stringContaining('written by a newer version of Dure'),
  })
  await runtime.close()
  await (await openDirectory(directory)).close()
})
