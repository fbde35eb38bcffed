const POLL_MS = 500

const VENDOR = {
  up: 'It transfers the money, and then responds.',
  flaky: 'It transfers the money but responds with an error, so the step is retried.',
  down: 'It refuses every request. The money stays reserved, and the retries slow down.',
}
const WORKER = {
  running: 'The worker is running. Kill it while a payout is processing.',
  killed: 'The worker is dead. New payouts are still accepted.',
  starting: 'A new worker is starting. In a few seconds, it continues the interrupted payouts.',
}

const find = (selector) => document.querySelector(selector)
const dollars = (cents) => `$${(cents / 100).toLocaleString('en-US')}`
const sum = (items) => items.reduce((total, { cents }) => total + cents, 0)

function render({ opening, balance, payouts, worker, vendor }) {
  const rows = payouts.map((payout) => ({
    ...payout,
    requests: vendor.requests[payout.iban] ?? 0,
    transfers: vendor.transfers.filter(({ iban }) => iban === payout.iban),
  }))
  const paid = rows.filter(({ status }) => status === 'paid')
  const transfers = rows.flatMap((row) => row.transfers)
  const lost = paid.filter((row) => row.transfers.length === 0).length
  const twice = rows.filter((row) => row.transfers.length > 1).length
  const open = rows.filter(({ status }) => status === 'pending' || status === 'processing').length
  const requests = rows.reduce((total, row) => total + row.requests, 0)

  find('#verdict').textContent =
    `${paid.length} paid · ${open} on their way · ${lost} lost · ${twice} paid twice`
  find('#verdict').className = lost + twice === 0 ? 'good' : 'bad'
  find('#account').textContent =
    `${dollars(sum(paid))} paid, ${dollars(opening - balance - sum(paid))} reserved, ${dollars(balance)} left`
  find('#ledger').textContent =
    `${dollars(sum(transfers))} in ${transfers.length} transfers, from ${requests} requests`
  find('#vendor').textContent = VENDOR[vendor.mode]
  find('#worker').textContent = WORKER[worker]
  find('#kill').disabled = worker !== 'running'
  for (const button of document.querySelectorAll('[data-mode]'))
    button.ariaPressed = String(button.dataset.mode === vendor.mode)
  find('tbody').replaceChildren(...rows.map(renderRow))
}

function renderRow({ iban, cents, status, reason, requests, transfers }) {
  const row = document.createElement('tr')
  const add = (text, className = '') =>
    Object.assign(row.insertCell(), { textContent: text, className })
  add(iban)
  add(dollars(cents))
  add(reason ? `${status}: ${reason}` : status, status)
  add(requests, requests > 1 ? 'ledger repeated' : 'ledger')
  add(transfers.length)
  add(dollars(sum(transfers)))
  return row
}

async function poll() {
  try {
    render(await (await fetch('demo')).json())
  } catch {
    find('#verdict').textContent = 'The demo has stopped. Run npm start again.'
    find('#verdict').className = 'bad'
  }
  setTimeout(() => void poll(), POLL_MS)
}

find('#pay').addEventListener('submit', (event) => {
  event.preventDefault()
  const body = JSON.stringify({ cents: 100 * event.target.dollars.valueAsNumber })
  void fetch('demo/payouts', {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body,
  })
})
find('#kill').addEventListener('click', () => void fetch('demo/worker', { method: 'DELETE' }))
for (const button of document.querySelectorAll('[data-mode]'))
  button.addEventListener(
    'click',
    () => void fetch(`demo/vendor/${button.dataset.mode}`, { method: 'PUT' }),
  )

void poll()
