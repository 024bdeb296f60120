#!/usr/bin/env node
// The `dure` command. In a checkout it runs the current build under Node 24 or later; in the published package, `dist/`.
import { existsSync } from 'node:fs'
import { isCheckout } from './paths.js'

if (isCheckout) {
  const { launchCommand } = await import('./launch.js')
  await launchCommand(process.argv.slice(2))
} else if (!existsSync(new URL('../dist/cli/main.cjs', import.meta.url))) {
  await import('./not-built.cjs').catch((error) => process.stderr.write(`dure: ${error.message}\n`))
  process.exitCode = 1
} else {
  const [major, minor] = process.versions.node.split('.').map(Number)
  if (!(major > 22 || (major === 22 && minor >= 2) || (major === 20 && minor >= 15))) {
    process.stderr.write(
      `dure: Node 20.15, Node 22.2 or a newer one is needed, this is ${process.version}. Install a newer Node.\n`,
    )
    process.exit(1)
  }
  const { createRequire, enableCompileCache } = await import('node:module')
  // Node 20 has no such thing.
  enableCompileCache?.()
  createRequire(import.meta.url)('../dist/cli/main.cjs')
}
