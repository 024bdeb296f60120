import { expect, onTestFinished, test } from 'vitest'
import { freePorts } from '../../proof/clusters/free-ports.ts'
import { TestCluster } from '../testing/command-line.ts'

test('the dashboard of dure up needs its token if it has a login to Kafka', async () => {
  const cluster = await TestCluster.create()
  onTestFinished(() => cluster.dispose())
  Object.assign(cluster.environment, { DURE_KAFKA_USERNAME: 'shop', DURE_KAFKA_PASSWORD: 'secret' })
  // These requests need no broker.
  const [port] = await freePorts(1)
  await cluster.up('--nodes', '1', '--otlp-port', '0', '--kafka', `127.0.0.1:${port}`)

  const [, url, token] = /open (\S+)\/#token=(\w+)/.exec(cluster.messages)!
  expect((await fetch(`${url}/v1/topics/orders/events`)).status).toBe(401)
  const headers = { authorization: `Bearer ${token}` }
  expect((await fetch(`${url}/v1/console`, { headers })).status).toBe(200)
})
