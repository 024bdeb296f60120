import { once } from 'node:events'
import { createServer } from 'node:http'
import { createSecureServer } from 'node:http2'
import type { AddressInfo, Server } from 'node:net'
import { getCACertificates, setDefaultCACertificates } from 'node:tls'
import { expect, onTestFinished, test } from 'vitest'
import { Certificates } from '../../../test/support/servers/certificates.ts'
import { nodeFetch } from './node-fetch.ts'

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return (server.address() as AddressInfo).port
}

test('a request avoids HTTP/2, whose connection would outlast its timeout', async () => {
  using certificates = new Certificates()
  const trusted = getCACertificates()
  setDefaultCACertificates([certificates.read('ca.crt')])
  onTestFinished(() => setDefaultCACertificates(trusted))
  const tls = {
    key: certificates.read('server.key'),
    cert: certificates.read('server.crt'),
    allowHTTP1: true,
  }
  const port = await listen(createSecureServer(tls, ({ httpVersion }, response) => response.end(httpVersion)))
  const response = await nodeFetch(`https://127.0.0.1:${port}`, {}, 10_000)
  expect(await response.text()).toBe('1.1')
})

test("a request goes through the application's dispatcher, without the timeouts of fetch", async () => {
  const sent: object[] = []
  const dispatch = (options: object): never => {
    sent.push(options)
    throw new Error('not sent')
  }
  const init = { dispatcher: { dispatch } } as unknown as RequestInit
  await expect(nodeFetch('http://127.0.0.1', init, 1_200_000)).rejects.toThrow('fetch failed')
  expect(sent).toMatchObject([{ headersTimeout: 0, bodyTimeout: 0 }])
})

test('a body that is too slow fails with the code timeout', async () => {
  const port = await listen(createServer((_, response) => response.write('the first part')))
  const response = await nodeFetch(`http://127.0.0.1:${port}`, {}, 3_000)
  await expect(response.text()).rejects.toMatchObject({ code: 'timeout', outcome: 'unknown' })
})
