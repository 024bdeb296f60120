// Three modules each have the service of the NestJS guide. No worker's shutdown ends until all three have begun, so
// `app.close()` ends only if Nest does not wait for one worker before it stops the next.
const { Module } = require('@nestjs/common')
const { NestFactory } = require('@nestjs/core')
const { DureModule } = require('./dist/dure.module')
const { Mailer, MailsService } = require('./dist/mails.service')

function moduleOf(metadata) {
  class Feature {}
  Module(metadata)(Feature)
  return Feature
}

async function main() {
  const features = [1, 2, 3].map(() => moduleOf({ providers: [Mailer, MailsService] }))
  const app = await NestFactory.createApplicationContext(moduleOf({ imports: [DureModule, ...features] }))
  const allBegun = Promise.withResolvers()
  let [begun, stopped] = [0, 0]
  for (const service of app.get(MailsService, { each: true })) {
    const { worker } = service
    service.worker = {
      async close(options) {
        if (++begun === features.length) allBegun.resolve()
        await allBegun.promise
        await worker.close(options)
        stopped++
      },
    }
  }
  await app.close()
  console.log(`${stopped} workers stopped together`)
}
void main()
