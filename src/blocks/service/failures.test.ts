import { inspect } from 'node:util'
import * as fc from 'fast-check'
import { expect, test, vi } from 'vitest'
import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import { instanceKey } from './service-rows.ts'

const url = 'http://127.0.0.1:3000'
/** Echoes the body and the headers of the request. */
const echo = async (_: string, init: RequestInit) => new Response(init.body, { headers: init.headers! })

test('mutating the body and the options of a call does not change what is sent', () =>
  fc.assert(
    fc.property(fc.stringMatching(/^[a-z]{1,9}$/), fc.nat(3), (word, kind) =>
      inVirtualTime(
        async ({ start }) => {
          const service = start().dure.service('s')
          await service.register({ url })
          const [bytes, query, form] = [
            new TextEncoder().encode(word),
            new URLSearchParams({ word }),
            new FormData(),
          ]
          form.set('word', word)
          const init = { method: 'POST', headers: { word }, body: [bytes, bytes.buffer, query, form][kind]! }
          const call = service.fetch('/', init)
          bytes.fill(0)
          for (const fields of [query, form]) fields.set('word', '0')
          init.headers.word = '0'
          const response = await call
          expect(response.headers.get('word')).toBe(word)
          expect(response.headers.get('x-sent')).toBe(word)
        },
        async (_, { body, headers }) => {
          const isFields = body instanceof URLSearchParams || body instanceof FormData
          const sent = isFields ? String(body.get('word')) : new TextDecoder().decode(body as Uint8Array)
          return new Response(null, { headers: [...new Headers(headers), ['x-sent', sent]] })
        },
      ),
    ),
    { seed: 1, numRuns: 20 },
  ))

test('register rejects a URL with a password, a call sends it as basic authentication, and errors never show it', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const service = dure.service('s')
    for (const bad of [
      'http://app:S3CRET@127.0.0.1',
      'app:S3CRET@127.0.0.1',
      'http://app:S3CRET/#@127.0.0.1',
    ]) {
      for (const call of [() => service.register({ url: bad }), () => service.fetch(bad)]) {
        const error = await call().catch((thrown: unknown) => thrown)
        expect(error).toMatchObject({ code: 'invalid' })
        expect(inspect(error)).not.toContain('S3CRET')
      }
    }
    await dure.store.put(instanceKey('s', 'old'), utf8('{"url":"http://app:S3CRET@127.0.0.1:3000/v1"}'))
    expect(await service.instances()).toMatchObject([{ url: `${url}/v1` }])
    const response = await service.fetch('http://app:S3%40CRET@s/')
    expect(response.headers.get('authorization')).toBe(`Basic ${btoa('app:S3@CRET')}`)
  }, echo))

test('a malformed instance is logged, and the others are called', () =>
  inVirtualTime(async ({ start }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    await dure.store.put(instanceKey('s', 'bad'), utf8('{}'))
    await dure.service('s').register({ url })
    expect((await dure.service('s').fetch('/')).status).toBe(200)
    expect(await dure.service('s').instances()).toHaveLength(1)
    expect(logger.events()).toEqual(['malformed-row'])
  }, echo))

test('register and fetch reject without the required role, and succeed once it is granted', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    const forbidden = new DureError('forbidden', 'no role')
    const spies = (['commit', 'cursor'] as const).map((name) =>
      vi.spyOn(dure.store, name).mockRejectedValue(forbidden),
    )
    await expect(dure.service('s').register({ url })).rejects.toBe(forbidden)
    await expect(dure.service('s').fetch('/')).rejects.toBe(forbidden)
    expect((await dure.health()).workers).toMatchObject([{ kind: 'service', state: 'failed' }])
    for (const spy of spies) spy.mockRestore()
    await sleep(15_000)
    expect(await dure.service('s').instances()).toEqual([])
    await dure.service('s').register({ url })
    expect((await dure.service('s').fetch('/')).status).toBe(200)
    expect(logger.events()).toEqual(['failed', 'recovered'])
  }, echo))
