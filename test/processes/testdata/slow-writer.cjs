// A preload for exit.slow.system.test.ts. It announces what the storage thread is doing, and keeps the thread there for a while.
const { parentPort, workerData } = require('node:worker_threads')

function linger(moment) {
  const channel = new BroadcastChannel(moment)
  channel.postMessage(null)
  channel.close()
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300)
}

/** Lingers inside LMDB's native code: in its initializer, which sets `Env`, and in `open`, which reads `mapSize`. */
function slowDownAddon() {
  const { dlopen } = process
  process.dlopen = (module, path) => {
    if (!path.includes('lmdb')) return dlopen(module, path)
    const exports = module.exports
    module.exports = new Proxy(exports, {
      set(target, name, value) {
        if (name === 'Env') linger('loading')
        return Reflect.set(target, name, value)
      },
    })
    dlopen(module, path)
    module.exports = exports
    exports.Env = slowEnvironment(exports.Env)
  }
}

function slowEnvironment(Env) {
  return class extends Env {
    open(options, ...flags) {
      const slowOptions = {
        ...options,
        get mapSize() {
          linger('opening')
          return options.mapSize
        },
      }
      return super.open(slowOptions, ...flags)
    }
  }
}

/** Lingers in the middle of a commit: after its rows, and before its position. */
function slowDownCommits() {
  const on = parentPort.on.bind(parentPort)
  const slowRequest = (request) => ({
    ...request,
    get meta() {
      linger('flushing')
      return request.meta
    },
  })
  parentPort.on = (event, listener) => on(event, (request) => listener(slowRequest(request)))
}

if (workerData?.directory !== undefined) {
  slowDownAddon()
  slowDownCommits()
  linger('starting')
}
