// What npm runs after it has installed the clone's packages, before it packs the clone, and when another project installs Dure
// from a git URL or a folder.
import './require-node.js'
import { ensureBuilt } from './build/ensure-built.js'
import { ensurePackages, restoreLinks } from './install/dev-dependencies.js'

// A command that installs its own packages also decides whether it needs a build.
if (process.env.DURE_INSTALLING === undefined) {
  ensurePackages()
  restoreLinks()
  ensureBuilt()
}
