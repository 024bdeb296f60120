/** Every kind of response that Hono, Express and Fastify can send, for the tests of `idempotent`. */
import { createReadStream } from 'node:fs'
import { pipeline, Readable } from 'node:stream'
import type { HttpBindings } from '@hono/node-server'
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response'
import type express from 'express'
import type { FastifyReply, FastifyRequest } from 'fastify'
import type { Context } from 'hono'

export interface Handlers {
  readonly hono?: (c: Context<{ Bindings: HttpBindings }>) => unknown
  readonly express?: (request: express.Request, response: express.Response) => unknown
  readonly fastify?: (request: FastifyRequest, reply: FastifyReply) => unknown
}

export const FILE = import.meta.filename
export const LONG = 'long '.repeat(1_000)
const PLAIN = { 'content-type': 'text/plain' }
const COOKIES = ['a=1; Expires=Wed, 21 Oct 2037 07:28:00 GMT', 'b=2']
const bytes = () => Uint8Array.of(9, 0, 255, 10, 128, 9).subarray(1, 5)
export const chunks = (...parts: string[]) => Readable.from(parts.map((part) => Buffer.from(part)))
export const web = (stream: Readable) => Readable.toWeb(stream) as ReadableStream
const huge = () => chunks(...Array.from({ length: 40 }, (_, i) => String(i % 10).repeat(65_536)))
const failing = () =>
  Readable.from(
    (async function* () {
      yield Buffer.from('half')
      await new Promise(setImmediate)
      throw new Error('the disk is gone')
    })(),
  )
const fail = () => {
  throw new Error('declined')
}
const streaming = (stream: () => Readable): Handlers => ({
  hono: (c) => c.body(web(stream()), 200, PLAIN),
  express: (_, response) => pipeline(stream(), response.type('text'), () => {}),
  fastify: (_, reply) => reply.headers(PLAIN).send(stream()),
})

export const replayable: Readonly<Record<string, Handlers>> = {
  string: {
    hono: (c) => c.text(`é ${LONG}`),
    express: (_, r) => r.send(`é ${LONG}`),
    fastify: async () => `é ${LONG}`,
  },
  json: {
    hono: (c) => c.json({ LONG }, 201),
    express: (_, r) => r.status(201).json({ LONG }),
    fastify: (_, r) => r.code(201).send({ LONG }),
  },
  buffer: {
    hono: (c) => c.body(Buffer.from(bytes())),
    express: (_, r) => r.send(Buffer.from(bytes())),
    fastify: async () => Buffer.from(bytes()),
  },
  'typed-array': {
    hono: (c) => c.body(bytes()),
    express: (_, r) => r.end(bytes()),
    fastify: async () => new Uint16Array([1, 65_535]),
  },
  'node-stream': streaming(() => chunks('one', LONG, 'three')),
  'web-stream': {
    hono: () => new Response(web(chunks('a', 'b')), { headers: PLAIN }),
    fastify: async () => web(chunks('a', 'b')),
  },
  response: {
    hono: () => Response.json({ id: 7 }, { status: 201, headers: { 'x-id': '7' } }),
    fastify: async () => Response.json({ id: 7 }, { status: 201, headers: { 'x-id': '7' } }),
  },
  redirect: {
    hono: (c) => c.redirect('/next', 303),
    express: (_, r) => r.redirect(303, '/next'),
    fastify: (_, r) => r.redirect('/next', 303),
  },
  'no-content': {
    hono: (c) => c.body(null, 204),
    express: (_, r) => r.sendStatus(204),
    fastify: (_, r) => r.code(204).send(),
  },
  empty: { hono: (c) => c.body(null), express: (_, r) => r.end(), fastify: (_, r) => r.send() },
  file: {
    ...streaming(() => createReadStream(FILE)),
    express: (_, r) => r.download(FILE, 'a.txt', { dotfiles: 'allow' }),
  },
  cookies: {
    hono: (c) => {
      for (const cookie of COOKIES) c.header('set-cookie', cookie, { append: true })
      return c.text('set')
    },
    express: (_, r) => r.append('set-cookie', COOKIES).send('set'),
    fastify: (_, r) => r.header('set-cookie', COOKIES).send('set'),
  },
  'changed-headers': {
    hono: (c) => {
      c.header('x-frame-options', undefined)
      c.header('cache-control', 'private')
      return c.text('')
    },
    express: (_, r) => {
      r.removeHeader('x-frame-options')
      r.set('cache-control', 'private').end()
    },
    fastify: (_, r) => r.removeHeader('x-frame-options').header('cache-control', 'private').send(),
  },
  error: { hono: fail, express: fail, fastify: fail },
  raw: {
    express: (_, r) => {
      r.writeHead(202, PLAIN).flushHeaders()
      r.write('6869', 'hex')
      r.end(String(r.headersSent))
    },
    fastify: (_, r) => void r.hijack().raw.writeHead(202, PLAIN).end('hijacked'),
  },
  'not-returned': { fastify: async (_, r) => void r.code(201).send('sent') },
  'then-changed': {
    express: (_, r) => {
      r.send('sent')
      r.status(418)
    },
  },
  flushed: {
    express: (_, r) => {
      r.flushHeaders()
      r.end('done')
    },
  },
}

const withTrailer = (response: express.Response | FastifyReply['raw']) => {
  response.writeHead(200, { trailer: 'x-sum' }).write('a')
  response.addTrailers({ 'x-sum': '1' })
  response.end()
}

export const unreplayable: Readonly<Record<string, Handlers>> = {
  huge: streaming(huge),
  'huge-string': {
    hono: (c) => c.text(LONG.repeat(300)),
    express: (_, r) => r.send(LONG.repeat(300)),
    fastify: async () => LONG.repeat(300),
  },
  'failing-stream': streaming(failing),
  'failing-after-write': {
    express: (_, r) => {
      r.write('half')
      fail()
    },
  },
  trailers: {
    express: (_, r) => withTrailer(r),
    fastify: (_, r) => r.trailer('x-sum', async () => '1').send('a'),
  },
  'failing-to-respond': { hono: () => undefined },
  outgoing: {
    hono: (c) => {
      c.env.outgoing.end('direct')
      return RESPONSE_ALREADY_SENT
    },
  },
}
