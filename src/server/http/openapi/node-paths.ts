import { copiesQuery, dashboardQuery, listQuery } from '../../../dashboard/api/dashboard-routes.ts'
import { placementQuery } from '../../../dashboard/api/placement-routes.ts'
import { contentsQuery } from '../contents-route.ts'
import { timelineQuery } from '../timeline-route.ts'
import { json, localProblems, problems, queryParameters, text } from './builders.ts'
import type { Paths } from './openapi.ts'
import * as schemas from './response-schemas.ts'

const tags = ['cluster']

export const nodePaths = (): Paths => ({
  '/status': {
    get: {
      tags,
      operationId: 'getStatus',
      summary: 'What the node says of itself; the names in it are stable.',
      responses: { 200: json('Its state.', schemas.nodeStatus), ...localProblems() },
    },
  },
  '/healthz': {
    get: {
      tags,
      operationId: 'getHealth',
      summary: 'The process answers; nothing is said about the cluster.',
      responses: { 200: json('It does.', schemas.health), ...localProblems() },
    },
  },
  '/readyz': {
    get: {
      tags,
      operationId: 'getReadiness',
      summary: 'Whether a leader is known and the log is applied.',
      responses: {
        200: json('Ready.', schemas.ready),
        ...localProblems(),
        503: json('Not yet, and why.', schemas.notReady, {
          'Retry-After': { description: 'Seconds to wait.', schema: { type: 'integer', minimum: 1 } },
        }),
      },
    },
  },
  '/metrics': {
    get: {
      tags,
      operationId: 'getMetrics',
      summary: 'Figures for Prometheus.',
      responses: { 200: text('In the text format.', 'text/plain'), ...localProblems() },
    },
  },
  '/v1/cluster': {
    get: {
      tags,
      operationId: 'getCluster',
      summary: 'Members, where they are, who leads, who is out of reach.',
      responses: { 200: json('As this node sees it.', schemas.cluster), ...localProblems() },
    },
  },
  '/v1/timeline': {
    get: {
      tags,
      operationId: 'getTimeline',
      summary: 'What the node was and did in the last 15 minutes.',
      description:
        'With `Accept: text/event-stream` and without `to`, the answer is a stream. Each event is such an answer with what is new, at least once a second.',
      parameters: queryParameters(timelineQuery),
      responses: {
        200: json('Changes of its state, and figures of each second.', schemas.timeline),
        ...localProblems(400),
      },
    },
  },
  '/': {
    get: {
      tags,
      operationId: 'getPage',
      summary: 'The cluster in a browser, to look at.',
      responses: { 200: text('A page that loads nothing from elsewhere.', 'text/html'), ...localProblems() },
    },
  },
  '/v1/contents': {
    get: {
      tags,
      operationId: 'getContents',
      summary:
        'What is in the store for people: a hundred keyspaces, locks, queues, topics, schedules or sagas.',
      description:
        'For the page alone: the names in it may change. Commands such as `dure queue list --json` are for programs.',
      parameters: queryParameters(contentsQuery).map((parameter) => ({
        ...parameter,
        required: parameter.name === 'kind',
      })),
      responses: { 200: json('In the order of their names.', schemas.contents), ...problems(400) },
    },
  },
  '/v1/dashboard': {
    get: {
      tags,
      operationId: 'getDashboard',
      summary: 'What the page shows: the timelines of all members, as this node gathers them.',
      description:
        'For the page alone: the names in it may change. Programs use /status and /v1/timeline of each node.',
      parameters: queryParameters(dashboardQuery),
      responses: { 200: json('What is new.', schemas.dashboard), ...localProblems(400) },
    },
  },
  '/v1/dashboard/copies': {
    get: {
      tags,
      operationId: 'getCopies',
      summary: 'Which version of a key each member has itself.',
      parameters: queryParameters(copiesQuery).map((parameter) => ({
        ...parameter,
        required: parameter.name === 'key',
      })),
      responses: { 200: json('Of the members that answer.', schemas.copies), ...localProblems(400) },
    },
  },
  '/v1/dashboard/list': {
    get: {
      tags,
      operationId: 'getPastList',
      summary: 'A list of blocks as the leader last read it before a moment.',
      description: 'For the page alone: the names in it may change.',
      parameters: queryParameters(listQuery).map((parameter) => ({
        ...parameter,
        required: parameter.name === 'kind',
      })),
      responses: {
        200: json('The list, or null when none is kept.', schemas.pastList),
        ...localProblems(400),
      },
    },
  },
  '/v1/dashboard/placement': {
    get: {
      tags,
      operationId: 'getPlacement',
      summary: 'Which nodes keep what of a keyspace that was created with settings.',
      description:
        'For the page alone: the names in it may change. `dure keyspace where --json` is for programs.',
      parameters: queryParameters(placementQuery),
      responses: { 200: json('As the nodes tell.', schemas.placement), ...problems(400) },
    },
  },
  '/v1/openapi.json': {
    get: {
      tags,
      operationId: 'getDocument',
      summary: 'This document.',
      responses: {
        200: {
          description: 'OpenAPI 3.1.',
          content: { 'application/json': { schema: { type: 'object', required: ['openapi', 'paths'] } } },
        },
        ...localProblems(),
      },
    },
  },
})
