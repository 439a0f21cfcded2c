const { homedir } = require('node:os');
const { settings } = require('./settings.cjs');

module.exports = {
  apps: [
    {
      name: 'shop',
      // PM2 keeps the paths of the first start, so they must not name a release.
      cwd: homedir(),
      script: 'current/server.mjs',
      exec_mode: 'cluster',
      // A reload keeps the number of workers. To change it, also run `pm2 scale shop N`.
      instances: Number(settings.WORKERS || 1),
      env: { NODE_ENV: 'production' },
      time: true,
      // An old worker stops only when its replacement is ready. A large store takes a while to open.
      wait_ready: true,
      listen_timeout: 60_000,
      // Longer than the timeout of closeOnSignals.
      kill_timeout: 15_000,
      // Without a delay, PM2 gives up on a worker that fails repeatedly.
      exp_backoff_restart_delay: 1000,
    },
  ],
};
