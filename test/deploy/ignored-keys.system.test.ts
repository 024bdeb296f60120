import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { createCertificates } from '../../src/cli/certificates/create-certificates.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { ROOT } from './compose/build-context.ts'

function repository() {
  const root = temporaryDirectory('keys')
  const git = (...args: readonly string[]) => execFileSync('git', args, { cwd: root, encoding: 'utf8' })
  git('init', '--quiet')
  return {
    root,
    create: (path: string) =>
      createCertificates({ directory: join(root, path), nodes: 1, hosts: [], days: 1 }),
    untracked: () => git('ls-files', '--others', '--exclude-per-directory=.gitignore').trim().split('\n'),
  }
}

test('in any repository, Git ignores the keys in a directory that the command has created', async () => {
  const { create, untracked } = repository()
  await create('tls')
  expect(untracked()).toEqual(['tls/.gitignore', 'tls/authority.crt', 'tls/client.crt', 'tls/node-1.crt'])
})

test('the command adds no ignore file to an existing directory', async () => {
  const { root, create } = repository()
  mkdirSync(join(root, 'tls'))
  await create('tls')
  expect(readdirSync(join(root, 'tls'))).not.toContain('.gitignore')
})

test('a checkout of Dure ignores the default directory, and keys in any other', async () => {
  const { root, create, untracked } = repository()
  copyFileSync(join(ROOT, '.gitignore'), join(root, '.gitignore'))
  mkdirSync(join(root, 'deploy'))
  for (const path of ['certificates', 'deploy']) await create(path)
  expect(untracked()).toEqual([
    '.gitignore',
    'deploy/authority.crt',
    'deploy/client.crt',
    'deploy/node-1.crt',
  ])
})
