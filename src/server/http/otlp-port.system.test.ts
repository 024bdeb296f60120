import { connect } from 'node:net'
import { expect, test } from 'vitest'
import { freePorts } from '../../proof/clusters/free-ports.ts'
import { createLog } from '../log/log.ts'
import { TraceIntake } from '../traces/trace-intake.ts'
import { OtlpPort } from './otlp-port.ts'

test('the OTLP port refuses connections over its limit with 503, and logs that', async () => {
  const [port] = (await freePorts(1)) as [number]
  const status = () => ({ node_id: 1, members: [], unreachable: [] })
  const logged: string[] = []
  const taking = new OtlpPort({
    port,
    node: { status } as never,
    intake: new TraceIntake({ status } as never),
    connections: { clients: 1, others: 1 },
    log: createLog({ write: (line) => logged.push(line) }),
  })
  const send = () =>
    fetch(`http://127.0.0.1:${port}/v1/traces`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', connection: 'close' },
      body: '{"resourceSpans":[]}',
    }).then(({ status }) => status)
  await expect.poll(() => send().catch(() => 0)).toBe(200)
  const held = connect(port, '127.0.0.1')
  await new Promise((resolve) => held.once('connect', resolve))
  await expect.poll(send).toBe(503)
  expect(logged.filter((line) => line.includes('connections-refused'))).toHaveLength(1)
  held.destroy()
  await expect.poll(send).toBe(200)
  taking.close()
})
