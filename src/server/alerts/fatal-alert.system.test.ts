import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { expect, test } from 'vitest'
import { sendFatalAlert } from './fatal-alert.ts'

const HOOK = `const { parentPort } = require('worker_threads')
const server = require('http').createServer(async (request, response) => {
  parentPort.postMessage([JSON.parse((await request.toArray()).join('')).text, request.headers.authorization])
  response.end()
}).listen(0, '127.0.0.1', () => parentPort.postMessage(server.address().port))`

test('a fatal alert is sent without another event-loop iteration, and uses the credentials in the URL', async () => {
  await using hook = new Worker(HOOK, { eval: true })
  const [port] = await once(hook, 'message')
  const error = 'it stops: its rows differ'
  sendFatalAlert(new URL(`http://ops:a%40b@127.0.0.1:${port}`), { kind: 'cluster', where: 'node 2', error })
  expect(await once(hook, 'message')).toEqual([
    [`Dure: node 2 reports: \`${error}\``, `Basic ${btoa('ops:a@b')}`],
  ])
})
