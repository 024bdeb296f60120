import { type AddressInfo, createServer, type Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { RedisConnection } from './redis-connection.ts'

test('each command gets its own reply, however the replies are split into chunks', async () => {
  const sockets: Socket[] = []
  const server = createServer((socket) => {
    sockets.push(socket)
    let received = ''
    socket.on('data', async (chunk) => {
      received += chunk
      if (!received.endsWith('$4\r\nLAST\r\n')) return
      for (const piece of ['+O', 'K\r\n$-1\r\n$3\r', '\nabc\r', '\n-ERR no such thing\r\n', ':1\r\n']) {
        await new Promise((written) => socket.write(piece, written))
      }
    })
  })
  await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening))
  onTestFinished(() => void server.close())
  const redis = new RedisConnection((server.address() as AddressInfo).port)
  onTestFinished(() => redis.close())
  const replies = await Promise.allSettled([
    redis.send('SET', 'a', '1'),
    redis.send('GET', 'b'),
    redis.send('GET', 'c'),
    redis.send('WRONG'),
    redis.send('LAST'),
  ])
  expect(replies.map((reply) => (reply.status === 'fulfilled' ? reply.value : reply.reason.message))).toEqual(
    ['+OK', '$-1', 'abc', 'redis refused a command: ERR no such thing', ':1'],
  )

  const unanswered = redis.send('GET', 'd')
  sockets[0]!.end()
  await expect(unanswered).rejects.toThrow('the connection to redis closed')
})
