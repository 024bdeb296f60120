// What npm runs after it has installed the checkout's packages, and when another project installs Dure from a git URL or a folder.
// Plain JavaScript for any Node from 20 on.
import { realpathSync } from 'node:fs'
import { isAbsolute, join } from 'node:path'
import { ensureBuilt, launch } from './launch.js'
import { root } from './paths.js'
import { restoreLinks } from './tools.js'
import { useSources } from './use-sources.js'

const { env } = process
const { npm_config_local_prefix: project, npm_command: command } = env
const isOwnInstall = project !== undefined && realpathSync(project) === realpathSync(root)
const isForOthers = env.npm_config_global === 'true' || command === 'link'
// npm sets `npm_package_dev` for a folder that it links to, and an absolute `npm_package_resolved` for one that it copies.
const isLinked = env.npm_package_dev !== undefined && !isAbsolute(env.npm_package_resolved ?? '')
// `npm pack` and `npm publish` build in `prepack`. A build that installs missing packages continues afterwards.
const isBuiltByCaller = command === 'pack' || command === 'publish' || env.DURE_BUILDING !== undefined
// For a git URL, npm first installs the packages of its temporary clone, and then runs this script again to pack it.
const isPackedNext = isOwnInstall && env._PACOTE_NO_PREPARE_ !== undefined

restoreLinks()
if (isBuiltByCaller || isPackedNext) process.exit(0)
if (isOwnInstall && !isForOthers) {
  ensureBuilt()
} else {
  await useSources()
  await launch(join(root, isLinked ? 'bin/build.js' : 'bin/prepack.js'), [])
}
