const { createServer } = require('node:http')
const { job, startWorker } = require('holdfast')

// It has no idempotency key, so a crash sends the mail twice.
const mail = job({
  name: 'mail',
  run: async () => void (await fetch('https://mail.example', { method: 'POST' })),
})

void startWorker({ jobs: [mail] }).then(({ jobs }) =>
  createServer((request, response) => {
    if (request.url === '/mails') void jobs.enqueue(mail, {}).then(() => response.end())
    else response.end()
  }).listen(3000),
)
