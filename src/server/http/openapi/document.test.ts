import { readFileSync } from 'node:fs'
import { Validator } from '@seriousme/openapi-schema-validator'
import { expect, expectTypeOf, test } from 'vitest'
import type { ErrorCode } from '../../../foundation/errors.ts'
import type { RouteDependencies } from '../../api/dependencies.ts'
import { PROBLEM_CODES } from '../../transport/problem.ts'
import { createApplication } from '../application.ts'
import { openApiDocument } from './document.ts'
import { methods, type Operation } from './openapi.ts'

const PACKAGE = new URL('../../../../package.json', import.meta.url)
const document = openApiDocument(JSON.parse(readFileSync(PACKAGE, 'utf8')).version)

const operations: readonly (readonly [string, Operation])[] = Object.entries(document.paths).flatMap(
  ([path, item]) =>
    methods.flatMap((method) => {
      const operation = item[method]
      return operation === undefined ? [] : [[`${method.toUpperCase()} ${path}`, operation] as const]
    }),
)

/** `npm test -- src/server/http/openapi -u` regenerates `docs/openapi.json`. Review the change like code. */
test('it is the one in docs', async () => {
  const text = `${JSON.stringify(document, null, 2)}\n`
  await expect(text).toMatchFileSnapshot('../../../../docs/openapi.json')
})

test('it is a valid OpenAPI document', async () => {
  const { valid, errors } = await new Validator().validate(structuredClone(document) as never)
  expect(errors).toBeUndefined()
  expect(valid).toBe(true)
})

test('it has the routes that there are, and no others', () => {
  const { routes } = createApplication({ log: { debug() {} } } as unknown as RouteDependencies)
  const served = routes
    .filter(({ method }) => method !== 'ALL')
    .map(
      ({ method, path }) => `${method} ${path.replace('/keys/*', '/keys/{key}').replace(/:(\w+)/g, '{$1}')}`,
    )
  expect(operations.map(([name]) => name).sort()).toEqual([...new Set(served)].sort())
})

test('every operation has a name of its own, a sentence, and says how it may fail', () => {
  const names = operations.map(([, { operationId }]) => operationId)
  expect(new Set(names).size).toBe(names.length)
  for (const [name, { summary, responses, tags }] of operations) {
    expect(summary, name).toMatch(/\.$/)
    expect(Object.keys(responses), name).toContain('500')
    expect(Object.keys(responses), name).toContain('431')
    expect(document.tags.map((tag) => tag.name)).toEqual(expect.arrayContaining([...tags]))
  }
})

test('parameters of a path are in it, and those of an operation have different names', () => {
  for (const [path, item] of Object.entries(document.paths)) {
    const named = [...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => name)
    expect((item.parameters ?? []).map(({ name }) => name)).toEqual(named)
  }
  for (const [name, { parameters = [] }] of operations) {
    const names = parameters.map((parameter) => `${parameter.in} ${parameter.name.toLowerCase()}`)
    expect(new Set(names).size, name).toBe(names.length)
  }
})

test('it lists every error code', () => {
  // Type checking fails here if an error code is added to the library but not to `PROBLEM_CODES`.
  expectTypeOf<(typeof PROBLEM_CODES)[number]>().toEqualTypeOf<
    ErrorCode | 'internal' | 'not-found' | 'too-large'
  >()
  expect(document).toHaveProperty('components.schemas.Problem.properties.code.enum', PROBLEM_CODES)
})

test('the default and the choices of a parameter have its type', () => {
  for (const [operation, { parameters = [] }] of operations)
    for (const { name, schema } of parameters) {
      const type = schema.type === 'integer' ? 'number' : schema.type
      for (const value of [schema.default ?? [], schema.enum ?? []].flat())
        expect(typeof value, `${name} of ${operation}`).toBe(type)
    }
})

test('it states the form of the ids that the library checks', () => {
  const idOf = (path: string) => document.paths[path]?.parameters?.find(({ name }) => name === 'id')?.schema
  expect(idOf('/v1/queues/{queue}/schedules/{id}')?.maxLength).toBe(100)
  const lease = new RegExp(String(idOf('/v1/leases/{id}')?.pattern))
  expect(['5', '5-2', '00', ''].filter((id) => lease.test(id))).toEqual(['5', '5-2'])
})
