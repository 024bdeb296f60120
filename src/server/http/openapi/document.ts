import { apiRoutes } from '../../api/blocks/routes.ts'
import { consoleRoutes } from '../../api/console/routes.ts'
import { nodeRoutes } from '../../api/node/routes.ts'
import { problemSchema } from '../../transport/problem.ts'
import type { Document } from './openapi.ts'
import { pathsOf, schemaOf } from './operations.ts'

/**
 * The HTTP API as an OpenAPI 3.1 document, derived from the definitions of the routes.
 *
 * ```ts
 * JSON.stringify(openApiDocument('1.0.0'))
 * ```
 */
export function openApiDocument(version: string): Document {
  return {
    openapi: '3.1.0',
    info: {
      title: 'Dure',
      version,
      summary: 'The HTTP API of a Dure cluster. Every node serves it.',
      description: [
        'Any node accepts requests; a follower forwards them to the leader. Every error response is a `Problem`, whose `outcome`',
        'says whether the request was certainly not applied (`failed`) or may have been (`unknown`). Unknown parameters are rejected.',
        'Cross-site requests get 403, and so does a `Host` that is neither an IP address nor a name of the node',
        '(`--http-allowed-hosts`). HEAD is GET without the body, and any method that is not listed gets 405.',
      ].join(' '),
      license: { name: 'Apache-2.0', identifier: 'Apache-2.0' },
    },
    servers: [{ url: '/', description: 'The node that serves this document.' }],
    tags: [
      { name: 'keys', description: 'Read, write, list and watch keys.' },
      { name: 'leases', description: 'Keys that are deleted when their holder stops renewing its lease.' },
      { name: 'transactions', description: 'Keys, jobs, events and sagas in one commit.' },
      { name: 'queues', description: 'Add, inspect and process jobs.' },
      { name: 'schedules', description: 'Recurring jobs.' },
      { name: 'topics', description: 'Publish events, and consume them as a group.' },
      { name: 'sagas', description: 'Start, signal and inspect durable workflows.' },
      { name: 'blobs', description: 'Upload and download large values as streams.' },
      { name: 'locks', description: 'Distributed locks with fencing tokens.' },
      { name: 'limiters', description: 'Rate limits that all callers share.' },
      { name: 'cluster', description: 'Status, health checks, metrics and backups.' },
      { name: 'members', description: 'Online membership changes.' },
      { name: 'traces', description: 'Distributed traces, received over OTLP.' },
      { name: 'faults', description: 'Fault injection, on nodes that were started with --allow-faults.' },
    ],
    paths: pathsOf([...nodeRoutes, ...consoleRoutes, ...apiRoutes]),
    components: { schemas: { Problem: schemaOf(problemSchema) } },
  }
}
