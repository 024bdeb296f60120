import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as yaml from 'js-yaml'
import { expect, test } from 'vitest'
import { parseNodeArguments } from '../../../src/server/process/node-arguments.ts'
import { isInContext, ROOT, readContainerfile, trackedFiles } from './build-context.ts'

interface Service {
  readonly extends?: { readonly file: string; readonly service: string }
  readonly build?: { readonly dockerfile: string }
  readonly entrypoint?: string
  readonly command?: string
  readonly hostname?: string
  readonly depends_on?: readonly string[] | Readonly<Record<string, { readonly condition: string }>>
  readonly ports?: readonly string[]
  readonly volumes?: readonly string[]
}

interface Compose {
  readonly name: string
  readonly services: Readonly<Record<string, Service>>
  readonly volumes: Readonly<Record<string, null>>
}

const load = (text: string) =>
  yaml.load(text, { schema: yaml.CORE_SCHEMA.withTags(yaml.mergeTag) }) as Compose
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')
const compose = load(read('compose.yaml'))
const files = trackedFiles()
const containerfile = readContainerfile(join(ROOT, compose.services.storefront!.build!.dockerfile))

const baseOf = ({ extends: base }: Service): Service =>
  base === undefined ? {} : load(read(base.file)).services[base.service]!
const services = Object.values(compose.services).flatMap((service) => [service, baseOf(service)])
const wordsOf = ({ entrypoint = '', command = '' }: Service): string[] =>
  `${entrypoint} ${command}`.trim().split(/\s+/)
const filesBelow = (path: string): string[] => files.filter((file) => `${file}/`.startsWith(`${path}/`))

test('the five nodes have the options of deploy/compose.yaml, in a project with its own volumes', () => {
  const optionsOf = (service: Service) => {
    const words = wordsOf(service)
    return parseNodeArguments(words.slice(words.indexOf('--cluster-id')))
  }
  for (const nodeId of [1, 2, 3, 4, 5]) {
    const node = compose.services[`node${nodeId}`]!
    const base = baseOf(node)
    expect(optionsOf({ ...base, ...node })).toEqual({ ...optionsOf(base), nodeId, logLevel: 'warn' })
  }
  expect(compose.name).not.toBe(load(read('deploy/compose.yaml')).name)
})

test("the shop's programs declare each option that they are given", () => {
  const commands = services.map(wordsOf).filter(([, program]) => program?.startsWith('shop/'))
  expect(commands).toHaveLength(5)
  for (const [, program, ...args] of commands) {
    const declared = Array.from(
      read(`examples/${program}`).matchAll(/([\w-]+)'?: \{ type: '/g),
      ([, name]) => `--${name}`,
    )
    expect(declared).toEqual(expect.arrayContaining(args.filter((word) => word.startsWith('--'))))
  }
})

test('the storefront waits for healthy services, but no service needs a particular node to be healthy', () => {
  for (const name of ['user', 'catalogue', 'order', 'payment']) {
    expect(compose.services.storefront!.depends_on).toHaveProperty(name, { condition: 'service_healthy' })
    // A list waits only until its entries have started. The health check calls the host name.
    expect(compose.services[name]).toMatchObject({
      depends_on: ['node1', 'node2', 'node3', 'node4', 'node5'],
      hostname: name,
    })
  }
})

test.for(files.filter((path) => /(^|\/)compose\.yaml$/.test(path)))(
  '%s publishes ports only on loopback, and has no password in a command',
  (path) => {
    for (const service of Object.values(load(read(path)).services)) {
      expect(service.ports?.filter((port) => !port.startsWith('127.0.0.1:')) ?? []).toEqual([])
      expect(wordsOf(service).filter((word) => /:\/\/[^/]*:.*@/.test(word))).toEqual([])
    }
  },
)

test('each port is published once', () => {
  const ports = services.flatMap(({ ports = [] }) => ports)
  expect(new Set(ports.map((port) => port.split(':')[1])).size).toBe(ports.length)
})

test('each mount names a declared volume or a file of the clone', () => {
  const known = [...Object.keys(compose.volumes), ...files.map((path) => `./${path}`)]
  const sources = services.flatMap(({ volumes = [] }) => volumes.map((volume) => volume.split(':')[0]!))
  expect(sources.filter((source) => !known.includes(source))).toEqual([])
})

test('the build context has the sources, the files of the package, and what each Containerfile copies', () => {
  const copied = containerfile
    .filter(({ name, text }) => name === 'COPY' && !text.includes('--from'))
    .flatMap(({ text }) => text.split(' ').slice(0, -1))
    .filter((word) => !word.startsWith('--') && word !== '.')
  const packed = (JSON.parse(read('package.json')).files as string[]).filter((path) => !/^!?dist/.test(path))
  for (const path of ['src', 'scripts', ...copied, ...packed]) {
    expect(filesBelow(path), path).not.toEqual([])
    expect(filesBelow(path).filter((file) => !isInContext(file))).toEqual([])
  }
  expect(isInContext('dure-1.2.3.tgz')).toBe(true)
})

test('the build context has no installed packages, data or certificates', () => {
  const unwanted = [
    '.git/config',
    'node_modules/zod/package.json',
    'examples/starter/node_modules/pg/package.json',
    'data/local/node-1/identity',
    'my-cluster/node-1/identity',
    'examples/shop/data/local/node-1/identity',
    'certificates/authority.key',
    'examples/shop/certificates/authority.key',
  ]
  expect(unwanted.filter(isInContext)).toEqual([])
})

test('the image installs each package that the shop imports', () => {
  const { dependencies, devDependencies } = JSON.parse(read('package.json'))
  const listed = /for name in (.*?);/.exec(containerfile.map(({ text }) => text).join('\n'))![1]!.split(' ')
  expect(Object.keys(devDependencies)).toEqual(expect.arrayContaining(listed))
  const imported = filesBelow('examples/shop')
    // Only `--sdk` loads this file.
    .filter((path) => /\.tsx?$/.test(path) && !path.endsWith('sdk-traces.ts'))
    .flatMap((path) =>
      Array.from(read(path).matchAll(/from '(?!node:)((?:@[\w-]+\/)?\w[\w-]*)/g), ([, name]) => name),
    )
  expect(['dure', ...Object.keys(dependencies), ...listed]).toEqual(
    expect.arrayContaining([...new Set(imported)]),
  )
})
