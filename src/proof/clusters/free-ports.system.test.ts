import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { freeBasePort, freePorts, releaseBasePort } from './free-ports.ts'

const module = JSON.stringify(new URL('./free-ports.ts', import.meta.url).href)

test('a port that is not used yet is not returned again, in this process or another', async () => {
  const ports = [...(await freePorts(100)), ...(await freePorts(100))]
  const program = `import(${module}).then((m) => m.freePorts(200)).then((ports) => console.log(JSON.stringify(ports)))`
  const others: number[] = JSON.parse(execFileSync(process.execPath, ['-e', program], { encoding: 'utf8' }))
  expect(new Set([...ports, ...others]).size).toBe(400)
})

test('a server can listen on a reserved port', async () => {
  const [port] = await freePorts(1)
  await using server = createServer().listen(port, '127.0.0.1')
  await once(server, 'listening')
  expect(server.address()).toMatchObject({ port })
})

test('blocks of ports do not overlap, in this process or another', async () => {
  const own = await Promise.all(Array.from({ length: 8 }, () => freeBasePort(400)))
  onTestFinished(() => own.forEach(releaseBasePort))
  const program = `import(${module})
    .then((m) => Promise.all(Array.from({ length: 16 }, () => m.freeBasePort())))
    .then((ports) => console.log(JSON.stringify(ports)))`
  const others: number[] = JSON.parse(execFileSync(process.execPath, ['-e', program], { encoding: 'utf8' }))
  const portsFrom = (basePort: number, length: number) => Array.from({ length }, (_, i) => basePort + i)
  const ports = [...own.map((port) => portsFrom(port, 400)), ...others.map((port) => portsFrom(port, 200))]
  expect(new Set(ports.flat()).size).toBe(8 * 400 + 16 * 200)
})

test('a released block can be reserved again', async () => {
  // There are only 100 blocks.
  for (let i = 0; i < 101; i++) releaseBasePort(await freeBasePort(1))
})
