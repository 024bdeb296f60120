import { expect, test } from 'vitest'
import * as express from './express.ts'
import * as fastify from './fastify.ts'
import * as hono from './hono.ts'

test.for(Object.entries({ express, fastify, hono }))(
  'the middleware for %s rejects anything but a Dure',
  ([, middleware]) => {
    for (const call of ['idempotent', 'sessions', 'participant'] as const) {
      for (const wrong of [undefined, Promise.resolve()]) {
        expect(() =>
          (middleware[call] as (dure: never, holder: never) => unknown)(wrong as never, {} as never),
        ).toThrow(`${call} expects a Dure first`)
      }
    }
  },
)
