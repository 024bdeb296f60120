import { expect, onTestFinished, test, vi } from 'vitest'
import { startDashboard } from './start-dashboard.ts'

test('the server connects to the cluster when the page is opened, and again if that has failed', async () => {
  const refuse = () => Promise.reject(new Error('this test has no cluster'))
  const connect = vi.fn(refuse)
  const options = { port: 0, commands: null, nodes: () => [], act: refuse, keyspace: refuse, connect }
  const dashboard = await startDashboard({ ...options, playStory: refuse })
  onTestFinished(() => dashboard.close())
  const statusOf = async (path: string) => (await fetch(`http://127.0.0.1:${dashboard.port}${path}`)).status

  expect([await statusOf('/v1/dashboard'), connect.mock.calls.length]).toEqual([200, 0])
  expect(await statusOf('/')).toBe(200)
  await expect.poll(() => connect.mock.calls.length).toBe(1)
  await statusOf('/v1/range')
  expect(connect).toHaveBeenCalledTimes(2)
})
