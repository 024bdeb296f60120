import { type AddressInfo, createServer } from 'node:net'
import { expect, test } from 'vitest'
import { postgres } from './postgres.ts'

test('a write that ends without a response reports what blocked it', async () => {
  const server = createServer((socket) => socket.destroy())
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  const store = await postgres({ url: `postgres://app@127.0.0.1:${port}/shop` }).open()
  const put = store.put(new Uint8Array([1]), new Uint8Array(), { timeoutMs: 300 })
  await expect(put).rejects.toThrow(/PostgreSQL: (Connection terminated|read ECONNRESET)/)
  await store.close({ timeoutMs: 0 })
  server.close()
})
