import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { expect, test } from 'vitest'
import { freePorts } from './free-ports.ts'

test('a port that is not used yet is not returned again, in this process or another', async () => {
  const ports = [...(await freePorts(100)), ...(await freePorts(100))]
  const module = JSON.stringify(new URL('./free-ports.ts', import.meta.url).href)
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
