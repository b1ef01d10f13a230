jest.useFakeTimers();
require('./suite.js');
