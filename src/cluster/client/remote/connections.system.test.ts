import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { groupId } from '../../../foundation/ids.ts'
import { createNodeRuntime } from '../../../runtime/node/node-runtime.ts'
import type { Response } from '../../wire/envelope/envelope.ts'
import { tcpFraming } from '../../wire/frame/tcp-framing.ts'
import { Connections } from './connections.ts'

// Only a write that has certainly failed may follow a partition that was recovered on other nodes.
test.each([
  ['is closed', true, 60_000],
  ['stays silent', false, 50],
])('a write has failed if its connection %s before the greeting', async (_, closes, timeoutMs) => {
  const server = createServer((socket) => (closes ? socket.destroy() : socket.on('error', () => {}).resume()))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const runtime = await createNodeRuntime({
    directory: '.',
    network: { framing: tcpFraming, clusterId: '', onProblem: () => {} },
  })
  onTestFinished(async () => {
    await runtime.close()
    server.close()
  })
  const connections = new Connections(runtime, () => undefined)
  const response = await new Promise<Response>((resolve) =>
    connections.request(
      { group: groupId(1), endpoints: [], disconnected() {} },
      connections.to(`127.0.0.1:${(server.address() as AddressInfo).port}`),
      { kind: 'command', command: Uint8Array.of(1) },
      timeoutMs,
      resolve,
    ),
  )
  expect(response).toMatchObject({ status: 'error', outcome: 'failed', retryable: true })
})
