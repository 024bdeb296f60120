import { request as httpRequest } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { Ajv2020, type ValidateFunction } from 'ajv/dist/2020.js'
import * as fc from 'fast-check'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { ProcessCluster } from '../../../src/proof/clusters/processes/process-cluster.ts'
import { apiRoutes } from '../../../src/server/api/blocks/routes.ts'
import { openApiDocument } from '../../../src/server/http/openapi/document.ts'
import { methods, type Operation } from '../../../src/server/http/openapi/openapi.ts'
import { type GeneratedRequest, type Known, requestsOf } from '../arbitrary-requests.ts'
import { exampleRequest } from '../example-requests.ts'

/**
 * Sends valid and invalid requests to a running node. Every response must have a status and a body that the OpenAPI
 * document defines, and the node must keep running.
 */
const RUNS = 60
/** The blocks have many routes, which share their validation. `DURE_HTTP_RUNS=200` searches further, with new seeds. */
const BLOCK_RUNS = Number(process.env.DURE_HTTP_RUNS ?? 12)
const document = openApiDocument('0.0.0')

/** These parameters take values from earlier responses. Other values are rejected, although they match the schema. */
const references = new Set(['lease', 'cursor', 'id', 'replaces'])
/** Each of these is valid alone, but not in combination with the others. */
const exclusive = [
  ['prefix', 'from'],
  ['prefix', 'to'],
  ['ttl_ms', 'lease'],
]

const LEASES = 8
const leases: string[] = []
let etag = ''
const known: Known = (parameter) => {
  if (parameter === 'key') return ['kept']
  if (parameter === 'If-None-Match' || parameter === 'If-Match') return [etag]
  return parameter === 'lease' || parameter === 'id' ? leases : []
}

/**
 * Operations that generated requests rarely satisfy. A member needs an address, and there is only one member. A trace
 * id is chosen by its program. Keyspaces that were created without settings have no placement of their own.
 */
const hardToMeet = new Set([
  'addMember',
  'removeMember',
  'promoteMember',
  'getTrace',
  'getTraceOfCluster',
  'getPlacement',
])

interface Answer {
  readonly status: number
  readonly headers: Readonly<Record<string, string | string[] | undefined>>
  readonly body: Buffer
}

const operations = Object.entries(document.paths).flatMap(([path, item]) =>
  methods.flatMap((method) => {
    const operation = item[method]
    return operation === undefined
      ? []
      : [{ name: `${method.toUpperCase()} ${path}`, method, path, item, operation }]
  }),
)

const blockRouteOf = ({ operationId }: Operation) =>
  apiRoutes.find((route) => route.operationId === operationId)

let cluster: ProcessCluster
beforeAll(async () => {
  cluster = await ProcessCluster.start({ nodeCount: 1 })
})
afterAll(() => cluster?.[Symbol.asyncDispose]())

/** Creates the leases and the key that generated requests refer to. */
async function createKnownValues(): Promise<void> {
  leases.length = 0
  const headers = { 'content-type': 'application/json' }
  for (let i = 0; i < LEASES; i++) {
    const { body } = await send({ method: 'POST', path: '/v1/leases', headers, body: '{"ttl_ms":600000}' })
    leases.push(JSON.parse(body.toString()).id)
  }
  const { headers: put } = await send({ method: 'PUT', path: '/v1/keys/kept', body: 'x' })
  etag = String(put.etag)
}

/** The example run has been stopped by now, and only a run that has not ended accepts a question. */
async function startRunToAsk(): Promise<void> {
  const start = apiRoutes.find(({ operationId }) => operationId === 'startSaga')!
  expect((await send(exampleRequest(start, 'asked'))).status).toBeLessThan(400)
}

/** Generated requests may have slowed down the node's disk. */
afterEach(async () => {
  expect((await send({ method: 'DELETE', path: '/v1/faults' })).status).toBe(200)
  expect(cluster.isRunning(1)).toBe(true)
  const kept = await send({ method: 'PUT', path: '/v1/keys/kept', body: 'x' })
  expect(kept.status).toBe(200)
})

describe('every generated request gets a response that the OpenAPI document describes', () => {
  test.for(operations.map((one) => [one.name, one] as const))(
    '%s',
    async ([, { method, path, item, operation }]) => {
      let succeeded = 0
      const route = blockRouteOf(operation)
      if (route === undefined) await createKnownValues()
      const isAsk = operation.operationId === 'askSagaRun'
      if (isAsk) await startRunToAsk()
      await fc.assert(
        fc.property(requestsOf(method, path, item, operation, known), async (request) => {
          const answer = await send(request)
          if (operation.operationId === 'setFaults') await send({ method: 'DELETE', path: '/v1/faults' })
          checkAnswer(operation, request, answer)
          // A generated id or token refers to nothing that exists.
          if (answer.status < 400 || (route !== undefined && [404, 409].includes(answer.status))) succeeded++
        }),
        route === undefined
          ? { numRuns: RUNS }
          : // A long poll takes at least a second.
            {
              numRuns: operation.operationId === 'receiveEvents' ? Math.ceil(BLOCK_RUNS / 4) : BLOCK_RUNS,
              ...(process.env.DURE_HTTP_RUNS === undefined && { seed: 1 }),
              examples: [[{ ...exampleRequest(route, isAsk ? 'asked' : 'demo'), isValid: true }]],
            },
      )
      // Otherwise the generated requests no longer test anything.
      if (!hardToMeet.has(operation.operationId)) expect(succeeded).toBeGreaterThan(0)
    },
  )
})

test('a list that has items matches the document', async () => {
  await send({ method: 'PUT', path: '/v1/keys/kept', body: 'x' })
  await send({ method: 'DELETE', path: '/v1/faults' })
  const path = `/v1/contents?kind=audit&to=${Number.MAX_SAFE_INTEGER}`
  const request = {
    method: 'GET',
    path,
    headers: { 'cache-control': 'no-cache' },
    body: undefined,
    isValid: true,
  }
  await expect
    .poll(async () => String((await send(request)).body), { timeout: 20_000 })
    .toContain('/v1/faults')
  checkAnswer(document.paths['/v1/contents']!.get!, request, await send(request))
})

test('a method that is not in the document is refused', async () => {
  for (const [path, item] of Object.entries(document.paths)) {
    const filled = path.replace(/\{\w+\}/g, '1')
    for (const method of methods.filter((one) => item[one] === undefined)) {
      const { status, headers } = await send({ method: method.toUpperCase(), path: filled })
      expect([404, 405], `${method} ${path}`).toContain(status)
      expect(headers['content-type'], `${method} ${path}`).toContain('application/json')
    }
  }
})

function checkAnswer(operation: Operation, request: GeneratedRequest, answer: Answer): void {
  const { status, headers, body } = answer
  const said = `${request.method} ${request.path} ${JSON.stringify(request.headers)} ${request.body ?? ''}\n→ ${status} ${body.subarray(0, 500)}`
  expect(status, said).not.toBe(500)
  const response = operation.responses[status]
  expect(response, `${said}\nwhich the document does not name`).toBeDefined()
  if (!request.isValid) expect(status, said).toBeGreaterThanOrEqual(400)
  if (status === 400) expect(request.isValid && !mayBeRefused(request, operation), said).toBe(false)

  for (const [name, { schema, required }] of Object.entries(response!.headers ?? {})) {
    const value = headers[name.toLowerCase()]
    if (value === undefined && !required) continue
    expect(value, `${said}\nwithout the header ${name}`).toBeDefined()
    const validate = validatorOf(schema)
    expect(validate(schema.type === 'integer' ? Number(value) : value), `${said}\n${name}: ${value}`).toBe(
      true,
    )
  }
  const { content } = response!
  if (content === undefined) {
    expect(body.length, said).toBe(0)
    return
  }
  const type = String(headers['content-type']).split(';')[0]!
  expect(Object.keys(content), said).toContain(type)
  const { schema } = content[type]!
  if (schema === undefined) return
  const validate = validatorOf(schema)
  const parsed: unknown = type === 'application/json' ? JSON.parse(body.toString()) : body.toString()
  expect(validate(parsed), `${said}\n${JSON.stringify(validate.errors)}`).toBe(true)
}

/** Whether a request matches the schema, but is rejected by a rule that no schema states. */
function mayBeRefused({ path, headers, body }: GeneratedRequest, operation: Operation): boolean {
  // The library has rules that JSON Schema cannot state, such as the syntax of cron expressions.
  if (blockRouteOf(operation) !== undefined) return true
  const { requestBody } = operation
  const query = new URLSearchParams(path.split('?')[1] ?? '')
  return (
    [...query.keys()].some((name) => references.has(name)) ||
    /\/v1\/(leases\/|members\/|dashboard\/placement)/.test(path) ||
    exclusive.some((names) => names.every((name) => query.has(name))) ||
    ('if-match' in headers && 'if-none-match' in headers) ||
    'last-event-id' in headers ||
    // An idempotency key that was already used for another request.
    'idempotency-key' in headers ||
    // Addresses and nodes have rules of their own.
    (requestBody !== undefined && /"(block|deaf_to|mute_to|peer_address)"/.test(body ?? ''))
  )
}

const ajv = new Ajv2020({ strict: false })
const validators = new Map<unknown, ValidateFunction>()

/** Validates against a schema of the document. A response must not contain undocumented fields. */
function validatorOf(schema: object): ValidateFunction {
  let validate = validators.get(schema)
  if (validate === undefined) validators.set(schema, (validate = ajv.compile(closed(schema) as object)))
  return validate
}

function closed(schema: unknown): unknown {
  if (Array.isArray(schema)) return schema.map(closed)
  if (typeof schema !== 'object' || schema === null) return schema
  const { $ref } = schema as { readonly $ref?: string }
  if ($ref !== undefined) return closed(document.components.schemas[$ref.split('/').at(-1)!])
  const copy = Object.fromEntries(Object.entries(schema).map(([name, value]) => [name, closed(value)]))
  return 'properties' in copy ? { ...copy, additionalProperties: false } : copy
}

/** Avoids `fetch`, which would normalize the path. Reads only the beginning of a streaming response. */
function send(asked: Partial<GeneratedRequest> & { method: string; path: string }): Promise<Answer> {
  const [host, port] = cluster.httpAddresses[0]!.split(':')
  return new Promise((resolve, reject) => {
    const outgoing = httpRequest(
      { host, port, method: asked.method, path: asked.path, headers: asked.headers ?? {} },
      (incoming) => {
        const { statusCode: status = 0, headers } = incoming
        if (headers['content-type']?.startsWith('text/event-stream')) {
          incoming.once('error', () => {})
          incoming.destroy()
          return resolve({ status, headers, body: Buffer.alloc(0) })
        }
        buffer(incoming).then((body) => resolve({ status, headers, body }), reject)
      },
    )
    outgoing.once('error', reject)
    outgoing.end(asked.body)
  })
}
