require('./suite.js');
