import type { Guide } from './project.ts'
import {
  esbuildBundles,
  nestServer,
  nextHotReload,
  nextServer,
  onEveryStore,
  pnpmInstall,
  type Scenario,
  webServer,
} from './scenarios.ts'

export interface Stack {
  /** As in the table of docs/start/install.md. */
  readonly name: string
  readonly version: string
  /** Distinguishes several scenarios of one version. */
  readonly variant?: string
  readonly guide: Guide
  /** Installed beside Dure and pg. Versions are exact, so that a release elsewhere does not change what is tested. */
  readonly packages: readonly string[]
  /** The `type` in package.json, if the project has one. */
  readonly type?: 'module'
  readonly scenario: Scenario
  /** Runs in CI. The others run only in `npm run test:long`. */
  readonly isQuick?: boolean
}

const NODE_TYPES = '@types/node@26.6.13'

const web = (name: string, version: string, ...more: readonly string[]): Stack => ({
  name,
  version,
  guide: { page: 'docs/guides/web-frameworks.md', section: name },
  packages: [`${name.toLowerCase()}@${version}`, NODE_TYPES, ...more],
  type: 'module',
  scenario: webServer(name.toLowerCase()),
})

const express = (version: string): Stack =>
  web('Express', version, version.startsWith('4.') ? '@types/express@4.17.25' : '@types/express@5.0.6')
const fastify = (version: string): Stack => web('Fastify', version)
const hono = (version: string, server = '2.2.0'): Stack => web('Hono', version, `@hono/node-server@${server}`)

const next = (version: string, variant: string, scenario: Scenario): Stack => ({
  name: 'Next.js',
  version,
  variant,
  guide: { page: 'docs/guides/nextjs.md' },
  packages: [
    `next@${version}`,
    'react@19.3.1',
    'react-dom@19.3.1',
    '@types/react@19.3.4',
    'typescript@5.9.3',
    NODE_TYPES,
  ],
  scenario,
})

const nest = (version: string, jest: string, ...more: readonly string[]): Stack => ({
  name: 'NestJS',
  version,
  guide: { page: 'docs/guides/web-frameworks.md', section: 'NestJS' },
  packages: [
    ...['common', 'core', 'platform-express', 'testing'].map((name) => `@nestjs/${name}@${version}`),
    'typeorm@1.1.4',
    '@electric-sql/pglite@0.6.4',
    '@types/pg@8.23.1',
    'jest@30.5.2',
    'ts-jest@29.4.15',
    '@types/jest@30.0.0',
    NODE_TYPES,
    ...more,
  ],
  scenario: nestServer(jest),
})

const tool = (name: string, version: string, scenario: Scenario): Stack => ({
  name,
  version,
  guide: { page: 'docs/start/install.md', section: 'Bundlers and runtimes' },
  packages: [`${name.toLowerCase()}@${version}`],
  type: 'module',
  scenario,
})

const quick = (stack: Stack): Stack => ({ ...stack, isQuick: true })

/** The web frameworks are tested at both ends of each major version in their peer range. */
export const stacks: readonly Stack[] = [
  express('4.16.0'),
  express('4.22.3'),
  express('5.0.0'),
  quick(express('5.3.0')),
  fastify('4.0.0'),
  fastify('4.29.1'),
  fastify('5.0.0'),
  quick(fastify('5.12.10')),
  // The current server adapter does not load with this version.
  hono('4.0.0', '1.8.2'),
  hono('4.13.28'),
  hono('5.0.0'),
  quick(hono('5.0.5')),
  next('16.5.3', 'built by Turbopack', nextServer()),
  next('16.5.3', 'built by webpack', nextServer('--webpack')),
  next('16.5.3', 'across hot reloads', nextHotReload),
  nest('11.2.14', 'jest', '@nestjs/cli@11.0.24', '@nestjs/typeorm@11.0.3', 'typescript@5.9.3'),
  nest(
    '12.6.3',
    'node --experimental-vm-modules node_modules/jest/bin/jest.js',
    '@nestjs/cli@12.0.15',
    '@nestjs/typeorm@12.0.4',
    'typescript@6.0.3',
  ),
  quick(tool('esbuild', '0.28.2', esbuildBundles)),
  tool('Bun', '1.5.0', onEveryStore('bun app.ts')),
  tool('Deno', '2.9.6', onEveryStore('deno run --allow-all app.ts')),
  tool('pnpm', '12.30.1', pnpmInstall),
]
